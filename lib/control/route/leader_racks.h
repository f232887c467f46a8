// Planning for a table whose option leader_racks names the racks that should lead it.
#pragma once

#include <span>
#include <vector>

#include "lib/control/route/planner.h"

namespace cantle::route {

// Changes the weights so that a balanced plan gives every partition a replica in as many leader racks as it can.
// Returns false if it changed nothing, as when every rack has a replica anyway.
bool favor_leader_racks(std::vector<Server>& servers, const Policy& policy);

// Chooses each leader among the fit servers in the leader racks, if its row has one. Keeps the leaders of `before`
// unless balancing them among those servers needs a change.
void choose_leaders_in_racks(Plan& plan, const Table& before, std::span<const Server> servers, const Policy& policy);

}  // namespace cantle::route
