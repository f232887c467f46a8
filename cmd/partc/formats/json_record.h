// Turns one JSON object of an input file into a record.
#pragma once

#include <string>
#include <string_view>

#include "cmd/partc/formats/format.h"
#include "lib/base/result.h"

namespace cantle::client {

struct JsonRecord {
  Entry entry;                    // for Parser::emit_at
  std::string point{};            // empty unless the table is spatial
  const char* warning = nullptr;  // the object has information that the record cannot keep
};

// For Format::map, `text` is an object with one member.
base::Result<JsonRecord> read_json_record(std::string_view text, Format format, const ParserOptions& options);

}  // namespace cantle::client
