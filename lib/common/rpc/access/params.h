// Reads what access control and the audit log need from the encoded parameters of a call.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace cantle::rpc {

// The top-level `table` field. Nothing if it is missing or repeated, or if the map is malformed: decoders could then
// disagree about the table.
std::optional<std::string_view> table_field(std::string_view params);

// The arguments of an audited request, decoded as its handler decodes them. Nothing if the request only reads.
std::optional<std::string> describe_change(std::string_view method, std::string_view params);

}  // namespace cantle::rpc
