// Checks the caller's roles before a command that takes several steps changes anything.
#pragma once

#include <string>
#include <vector>

#include "lib/client/client.h"

namespace cantle::client {

struct RolesNeeded {
  std::vector<std::string> reads{}, writes{};  // table names; the tables need not exist
  bool is_operator = false;
};

// Asks one partition server of any release, and runs the client's loop. denied: the error names the missing role.
base::Status require_roles(Client& client, const RolesNeeded& roles, base::Duration timeout);

}  // namespace cantle::client
