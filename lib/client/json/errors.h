// The values of Error::detail for JSON that cannot be parsed.
#pragma once

namespace cantle::client {

constexpr const char* kJsonSyntax = "json_syntax";
constexpr const char* kJsonTooManyFields = "json_too_many_fields";

}  // namespace cantle::client
