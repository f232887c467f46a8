// Turns one JSON object of an input file into a record.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cmd/partc/formats/format.h"
#include "lib/client/json/json.h"
#include "lib/common/base/result.h"

namespace cantle::client {

struct JsonRecord {
  Entry entry;                    // for Parser::emit_at
  std::string point{};            // empty unless the table is spatial
  const char* warning = nullptr;  // the object has information that the record cannot keep
};

// parse_json_object() with a limit on the members, which no object that fits in a value reaches.
base::Result<std::vector<JsonMember>> parse_input_object(std::string_view text);

// For an input that is this one object: a warning if it seems to enclose the real records, or else an empty string.
std::string enclosed_records_warning(std::string_view text, const ParserOptions& options);

// For Format::map, `text` is an object with one member.
base::Result<JsonRecord> read_json_record(std::string_view text, Format format, const ParserOptions& options);

}  // namespace cantle::client
