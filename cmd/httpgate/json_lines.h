// Records as JSON lines, with the same fields as in the output of partc.
#pragma once

#include "lib/client/txn/checked_batch.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/watch_event.h"

namespace cantle::httpgate {

constexpr std::string_view kJsonBodyHint =
    "send a JSON array, or one UTF-8 JSON object per line (with curl, use --data-binary)";

struct Batch {
  std::vector<model::BatchOp> ops;
  client::ExpectedVersions versions;
};

// A body is JSON lines or a JSON array. `dimensions` is 0 unless the table is spatial. An error names the first bad
// item. A record from a scan that has no expiry stays permanent, unless the request `has_ttl`.
base::Result<Batch> parse_batch(std::string_view body, size_t dimensions, bool has_ttl);
base::Result<std::vector<std::string>> parse_keys(std::string_view body, size_t dimensions, size_t keys_max);

std::string record_line(const model::ScanRecord& record, size_t dimensions, bool keys_only);
std::string lookup_line(const std::string& key, std::optional<model::GetReply> reply, size_t dimensions);
std::string change_line(const model::WatchEvent& event, bool omit_value = false);
std::string cursor_line(model::WatchEvent::Type type, std::string_view cursor);

}  // namespace cantle::httpgate
