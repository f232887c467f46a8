// Records as JSON lines, with the same fields as in the output of partc.
#pragma once

#include "lib/model/client_messages.h"
#include "lib/model/watch_event.h"

namespace cantle::httpgate {

// `dimensions` is 0 unless the table is spatial. An error names the first bad line.
base::Result<std::vector<model::BatchOp>> parse_batch(std::string_view body, size_t dimensions);

std::string record_line(const model::ScanRecord& record, size_t dimensions, bool keys_only);
std::string change_line(const model::WatchEvent& event);
std::string cursor_line(model::WatchEvent::Type type, std::string_view cursor);

}  // namespace cantle::httpgate
