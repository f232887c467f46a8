// Chooses and checks the TCP address that a server registers. Internal to lib/common/daemon; see listen_all().
#pragma once

#include <string>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::daemon {

// The first bound TCP address, with the host name under which `listen` gave it, if any.
std::string with_listen_name(const std::string& bound, const std::vector<std::string>& listen);

// Returns the address to register, with a wildcard replaced by the address of a network interface.
// usage: a malformed address; identity: other servers would refuse this program's certificate for it.
base::Result<std::string> check_advertised(const std::string& text);

}  // namespace cantle::daemon
