// Which hosts the cluster can lose, derived from what zkctl status has collected. No I/O.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

// Sets `tolerance`. Adds a problem for each shortfall that the problems found so far do not explain.
void find_tolerance(Overview& o);
// "tolerates 0 host failures (designed for 1); limited by ..."
std::string tolerance_text(const Tolerance& tolerance);
// What would lose its caught-up majority without the host that has these names; empty if nothing would.
std::string stop_obstacle(const Overview& o, const std::set<std::string>& names);

}  // namespace cantle::zkctl
