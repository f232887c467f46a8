// Strict reading of requests that are JSON objects or arrays of them, with the field names of partc's output.
//
// Each take_ function removes the fields that it reads, so the fields that are left are unknown.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "lib/client/json/json.h"
#include "lib/common/daemon/json.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/space/point.h"

namespace cantle::client {

using JsonFields = std::map<std::string, JsonMember>;

struct JsonItem {
  std::string_view text;
  bool in_array = false;
  size_t number = 0;  // from 1
  std::string place() const { return (in_array ? "element " : "line ") + std::to_string(number); }
};
// Calls `each` for every line, indented object or array element. Indented objects outside an array lose the white space
// between their tokens. An error names the item, and a syntax error ends with `syntax_hint`.
base::Status for_each_json_item(std::string_view text, std::string_view syntax_hint,
                                const std::function<base::Status(const JsonItem&)>& each);
std::string_view trim_json_space(std::string_view text);
std::string without_json_space(std::string_view text);

// An object with at most 16 fields, none of them repeated.
base::Result<JsonFields> parse_json_fields(std::string_view text);
std::unexpected<base::Error> bad_json_field(const std::string& name, const std::string& problem);
// Also accepts a zero fraction, which many JSON libraries print.
base::Result<int64_t> json_integer(const JsonMember& field);

// NAME and NAME_b64. A value that is not a string stands for its JSON text.
base::Result<std::optional<std::string>> take_json_bytes(JsonFields& fields, const std::string& name);
base::Result<std::optional<bool>> take_json_boolean(JsonFields& fields, const std::string& name);
// `point`, which is required unless `dimensions` is 0.
base::Result<model::Point> take_json_point(JsonFields& fields, size_t dimensions);
// `expires_ms`.
base::Result<std::optional<uint64_t>> take_json_expiry(JsonFields& fields);

// Opaque bytes as text that needs no escaping in JSON, a URL or a shell: base64url without padding.
std::string to_token_text(std::string_view bytes);
base::Result<std::string> from_token_text(std::string_view text);

// Writes `key` and, unless it is empty, `point`.
void add_json_key(daemon::Json& json, std::string_view name, const model::Point& point);
// Writes `expires_ms`, which is null for the time 0, so that a copy of a permanent record gets no default TTL.
void add_json_expiry(daemon::Json& json, uint64_t expires_ms);
// These write one object. A page has `records` and, unless it is the last, its cursor as `next`.
void add_json_record(daemon::Json& json, const model::ScanRecord& record, size_t dimensions, bool keys_only);
void add_json_page(daemon::Json& json, const model::ScanReply& page, size_t dimensions, bool keys_only);

}  // namespace cantle::client
