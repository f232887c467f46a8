// Decides the next step of every move in a table, so that one transaction advances many partitions.
//
//   view.world.governments = read(moves_awaiting_leader(*map));   // after the map
//   commit(next_move_batch(view, random));                        // then read again
//
// It also starts the moves that lead to each partition's goal, and cancels those that the goal no longer wants.
//
// Invariants
//   * It keeps no state. Every operation names what it expects, so a batch from a stale view is refused or harmless.
//   * A partition has one move at a time. Replicas on dead servers are replaced before any others (S58).
//   * Each move towards a goal is one of route::safe_moves(), so that the replicas stay on different hosts and in
//     different racks. If the targets of all such moves are down, the partition waits.
//   * A running replica is not dropped while its successor, or a majority of the voters, is down.
//   * At most `move_copies` copies to live servers are started. Copies that cannot finish, because their target
//     or too many sources are down, hold up nothing.
#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "lib/common/base/random.h"
#include "lib/common/model/map/validate.h"
#include "lib/control/proto/reshape/driver.h"

namespace cantle::proto {

struct MoveView {
  World world;
  std::set<model::ServerId> dead = {};  // marked dead
  model::Racks racks = {};
  std::set<model::AttemptId> driven_elsewhere = {};  // left to the tool that started them
  std::map<model::ServerId, std::string> hosts = {};
};

// True if a partition has a move or a goal.
bool has_moves(const model::Metadata& map);
// The partitions whose leader records next_move_batch() needs.
std::vector<std::pair<model::PartitionId, model::Region>> moves_awaiting_leader(const model::Metadata& map);
// At most model::kOperationsMax operations. Empty: every move is waiting.
std::vector<model::Operation> next_move_batch(const MoveView& view, base::Random& random);
// How long after the previous transaction a batch of this size should wait to grow. Each new map costs every server
// time in proportion to the number of partitions.
base::Duration batch_delay(const model::Metadata& map, size_t operations);

}  // namespace cantle::proto
