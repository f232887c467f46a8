// Flags, settings and subcommands of release 0.9.0 that no longer exist, and their upgrade steps.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace cantle::daemon {

// The upgrade step for the first removed word among the arguments of a command that failed to parse. Empty if none.
std::string upgrade_step(std::string_view program, const std::vector<std::string>& arguments);

}  // namespace cantle::daemon
