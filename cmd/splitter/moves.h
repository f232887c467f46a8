// Replicas that are moved before a merge, so that both stand on the same servers, or after a split.
#pragma once

#include <string>
#include <vector>

#include "cmd/splitter/drive.h"
#include "cmd/splitter/point.h"
#include "lib/control/route/place.h"

namespace cantle::splitter {

using Move = route::Replacement;
// The moves that put the partition on `servers`, paired and ordered so that the replicas stay on different hosts and in
// different racks after each move.
base::Result<std::vector<Move>> ordered_moves(Cluster& cluster, const model::Partition& partition,
                                              const std::vector<model::ServerId>& servers);
std::string to_string(const std::vector<Move>& moves);  // "p1 -> p4, p2 -> p5"
// conflict: the server cannot take a new replica, because it is down, unfit, or marked dead or for draining.
base::Status check_target(Cluster& cluster, const model::ServerId& server);
base::Status check_moves(Cluster& cluster, const std::vector<Move>& moves);

// One replica after the other, each to its end, as `zkctl node replace` does. What was moved stays so, whatever comes
// of the rest.
base::Result<Driven> move_replicas(Cluster& cluster, const std::string& table, const model::PartitionId& partition,
                                   const std::vector<model::ServerId>& servers, const FollowFlags& flags);

}  // namespace cantle::splitter
