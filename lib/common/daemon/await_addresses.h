// Waits at startup for addresses that the host does not have yet, as with DHCP, a VPN or a second network card.
#pragma once

#include <string>
#include <vector>

namespace cantle::daemon {

// Under a service manager (NOTIFY_SOCKET), blocks until each TCP address resolves and belongs to this host. Otherwise
// it returns at once, so that a mistyped address is an error. Other errors are left to the caller's listen().
// Call it before installing signal handlers: SIGTERM must end the wait.
void await_addresses(const std::vector<std::string>& listen, const std::string& metrics_listen);

}  // namespace cantle::daemon
