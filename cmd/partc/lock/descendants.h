// Finds the descendants of a process in /proc.
#pragma once

#include <sys/types.h>

#include <set>

namespace cantle::partc {

// Excludes `root`, and the processes in `except` with their descendants. Empty if /proc is not mounted. A process that
// starts during the call may be missing.
std::set<pid_t> descendants_of(pid_t root, const std::set<pid_t>& except = {});

}  // namespace cantle::partc
