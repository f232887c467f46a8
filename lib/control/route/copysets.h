// Copysets: one short list of replica sets for all tables, so that a server replicates with few others.
//
// The list depends only on the members, their weights and domains, and the replica count. Servers with equal shares
// that arrived at about the same time form disjoint groups. The others form overlapping sets, together with as few of
// the groups as their shares allow.
//
// Invariants
//   * There are at most as many sets as members, and each respects the limits of Topology.
//   * The weights of a server's sets add up to its share, apart from rounding.
//   * If all shares are equal, a server has at most 2 * (replicas - 1) peers, and only replicas - 1 if the number of
//     members is a multiple of the replica count.
#pragma once

#include "lib/control/route/planner.h"

namespace cantle::route {

// `servers` are in order of arrival. Empty if there are fewer members than replicas.
std::vector<Copyset> list_copysets(std::span<const Server> servers, uint32_t replicas);

}  // namespace cantle::route
