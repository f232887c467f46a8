// JSON in, as much as loading needs: the members of one object. Strict (RFC 8259), bounded depth.
// lib/daemon/json.h writes it.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::client {

// One member of an object: `text` is the decoded string, or the literal text of a number, true, false or null;
// empty for an object or an array.
struct JsonMember {
  enum class Kind : uint8_t { string, number, boolean, null, nested } kind = Kind::null;
  std::string name, text;
  std::string json{};  // the source text of an object or an array
};
constexpr int kJsonDepthMax = 64;
// The members of the one object that `text` is, in order; invalid says what is wrong and at which byte.
base::Result<std::vector<JsonMember>> parse_json_object(std::string_view text, size_t members_max = SIZE_MAX);
// The elements of an array, each named by its index.
// Checks the whole array, but keeps only up to `count` elements from index `first`.
base::Result<std::vector<JsonMember>> parse_json_array(std::string_view text, size_t first, size_t count);

base::Result<std::string> from_base64(std::string_view text);  // with its padding; invalid: not base64

}  // namespace cantle::client
