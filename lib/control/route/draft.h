// Draft: the table that the planner's stages work on. Internal to lib/control/route.
#pragma once

#include "lib/control/route/planner.h"

namespace cantle::route {

struct Draft {
  const Table& before;
  const Topology& topology;
  std::vector<Share> shares;
  std::vector<int64_t> load;
  Plan plan;

  // 1 if putting `server` in this cell needs a copy.
  int cost(size_t cell, Index server) const {
    return server != kNone && !before.holds(cell / plan.table.width, server) ? 1 : 0;
  }
  bool fits(size_t cell, Index server) const {
    return topology.fits(plan.table.row(cell / plan.table.width), cell % plan.table.width, server);
  }
  void put(size_t cell, Index server) {
    Index& slot = plan.table.cells[cell];
    plan.copies += cost(cell, server) - cost(cell, slot);
    if (slot != kNone) --load[slot];
    ++load[server];
    slot = server;
  }
  void put_row(size_t p, std::span<const Index> servers) {
    for (size_t slot = 0; slot < servers.size(); ++slot) put(p * servers.size() + slot, servers[slot]);
  }
};

// Turns a legal draft into an optimal one: best balance first, then fewest copies.
void refine(Draft& draft);
// Replaces every row by one of `sets`, which must not be empty.
void place_on_copysets(Draft& draft, std::span<const Copyset> sets, uint64_t seed);

inline Share leader_share(const Share& replicas, uint32_t width) {
  return {replicas.low / width, (replicas.high + width - 1) / width};
}
// Gives every partition a leader from its row. Keeps the draft's leaders unless `balance` needs a change.
void choose_leaders(Draft& draft, bool balance);
// The same if every server may receive replicas.
void choose_leaders(Table& table, const std::vector<Share>& replica_shares, bool balance);

}  // namespace cantle::route
