// Planning for a stored table: METADATA and the server list in, one SET_GOALS operation out.
//
// Invariants
//   * The result does not depend on the order of the server list.
//   * A stored target that is still good is kept. Otherwise the transition is abandoned: planning starts from the
//     replicas that exist, and copies in progress are reused where they fit.
//   * A partition with too few live replicas to copy from is never given a new goal.
//   * An unfit server keeps its replicas, but moves towards it and its stored preferences as a leader are redirected.
//   * A server that is down or unfit still counts for the limits per host and rack, except in the repair of a
//     partition that has a replica on a dead server. A stored target that exceeds these limits is replaced.
//   * A slow server receives a replica only if no other server can take it.
//   * Balancing gives no server more bytes than it has room for. A repair does so only if there is no other server.
#pragma once

#include <string>
#include <vector>

#include "lib/common/model/map/operation.h"
#include "lib/control/route/cluster_load.h"
#include "lib/control/route/planner.h"

namespace cantle::route {

using ServerIds = std::vector<model::ServerId>;

struct PlanOptions {
  uint32_t replicas = 0;       // 0: unchanged
  bool repair_only = false;    // move only the replicas of dead and draining servers
  bool store_leaders = false;  // store missing preferred leaders even if nothing else changes
  Background background = {};
  model::ServerId relieve = {};  // also move this server's largest replicas elsewhere: at least one, and `relieve_kib`
  int64_t relieve_kib = 0;
};

// A partition that differs from its planned state. Leaders are empty in push tables.
struct Change {
  model::Region region;
  ServerIds from, to;  // in slot order
  model::ServerId from_leader, to_leader;
};

struct ServerLoad {
  Server server;
  int64_t replicas = 0, planned_replicas = 0, leaders = 0, planned_leaders = 0;
  int64_t kib = 0, planned_kib = 0;
};

struct TablePlan {
  model::ops::SetGoals goals;  // no goals: nothing to commit
  std::vector<Change> changes;
  std::vector<ServerLoad> servers;  // by name, shorter names first: p2 before p10
  int64_t moves = 0, minimum = 0, leader_changes = 0;
  std::string blocked;   // why some replicas cannot be placed; empty: all can
  std::string deferred;  // why balancing must wait; empty: it need not
};

// invalid: an impossible replica count. conflict: the count cannot be changed with these servers.
base::Result<TablePlan> plan_table(const model::Metadata& map, std::vector<Server> servers,
                                   const PlanOptions& options = {});
// What the plan puts on each server, for ClusterLoad::replace.
std::map<model::ServerId, Load> planned_load(const TablePlan& plan);
// The stored transition, described as a plan without goals.
TablePlan stored_plan(const model::Metadata& map, std::vector<Server> servers);
// Stops the transition; completed moves stay. conflict: the replica count is changing.
base::Result<model::ops::SetGoals> cancel_goals(const model::Metadata& map);
// Cancels the goals that would take a replica off `server`.
model::ops::SetGoals keep_on(const model::Metadata& map, const model::ServerId& server);
// The servers of each partition of a new table, leader first. unavailable: too few servers.
base::Result<std::vector<ServerIds>> place_new_table(std::vector<Server> servers, size_t partitions,
                                                     const Policy& policy, const Background& background = {});

// Where the partition will be once its goal and moves are complete.
ServerIds target_servers(const model::Partition& partition);
// The stored preferred leader if it is one of `servers`, else the first, which elections favour. Empty in push tables.
model::ServerId preferred_among(const model::Metadata& map, const model::Partition& partition,
                                const ServerIds& servers);
inline bool in_transition(const model::Partition& p) { return !p.goal.empty() || !p.moves.empty(); }
// The partitions that have, or are about to get, a replica on `server`.
size_t partitions_on(const model::Metadata& map, const model::ServerId& server);

}  // namespace cantle::route
