// Which hosts the cluster can lose, derived from what zkctl status has collected. No I/O.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

// Sets `tolerance`. Adds a problem for each shortfall that the problems found so far do not explain.
void find_tolerance(Overview& o);
// "tolerates 0 host failures (designed for 1); limited by ..."
std::string tolerance_text(const Tolerance& tolerance);
std::string rack_tolerance_text(const Tolerance& tolerance);
// What would lose its caught-up majority without the host that has these names; empty if nothing would.
std::string stop_obstacle(const Overview& o, const std::set<std::string>& names);

// A push replica may serve before it has caught up, and under load its lag is never 0. So the partitions of a host
// count as caught up once each log has been delivered up to where it ended at the first call.
class PushBacklog {
 public:
  // A server that still owes such writes; empty if there is none.
  std::string undelivered(const Overview& o, const std::set<std::string>& names);

 private:
  std::map<model::AssignmentId, uint64_t> first_ends_;
};

}  // namespace cantle::zkctl
