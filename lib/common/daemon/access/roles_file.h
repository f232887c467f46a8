// The roles file of cantle-security(7), which has the syntax of cantle.conf(5).
#pragma once

#include <functional>

#include "lib/common/model/access/policy.h"

namespace cantle::daemon {

using UserLookup = std::function<std::optional<uint32_t>(const std::string& name)>;
std::optional<uint32_t> system_user(const std::string& name);

// Errors start with "line N: ".
base::Result<model::access::Policy> parse_roles(std::string_view text, const UserLookup& lookup);
// Errors name the file.
base::Result<model::access::Policy> read_roles(const std::string& path);

}  // namespace cantle::daemon
