// The rule for listeners that other hosts can reach: they need TLS and credentials, or --trusted-network.
#pragma once

#include "lib/common/daemon/app.h"
#include "lib/common/io/address.h"

namespace cantle::daemon {

// Sets io::network_policy() from the parsed flags.
void apply_network_flags(const CLI::App& app);

// Applies the rule to every --listen and --NAME-listen option of a parsed program. identity: an address breaks it.
base::Status check_exposure(const CLI::App& app, const GlobalFlags& flags);

// Applies it to an address that is known only later, such as a socket from the service manager.
base::Status check_bound_address(const io::Address& address);

// The end of an error message: what to do if the protection is not wanted.
constexpr const char* kTrustedNetworkAdvice =
    ", or pass --trusted-network (CANTLE_TRUSTED_NETWORK=true) if only trusted hosts can reach it or read its traffic";

}  // namespace cantle::daemon
