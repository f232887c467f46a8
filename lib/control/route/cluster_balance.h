// Adjusts one table's plan so that the load of all tables together is even. Internal to lib/control/route.
//
// The planner leaves choices open: which servers get their share of a table rounded up, and which partitions they get.
// This makes those choices by local search on a cost that is the same for every table: the sum over the servers of
// the squared deviations from their shares of the replicas and of the bytes. One replica too many costs as much as the
// bytes of an average replica. Leaders are then balanced in the same way, by count.
//
// Invariants
//   * No server moves further from its share of this table, and racks and hosts are respected.
//   * Every step lowers the cost, so planning the tables in any order ends, and no layout recurs.
//   * A step that needs an extra copy must gain a margin that grows with the bytes copied, so that small changes in
//     size do not undo it.
#pragma once

#include "lib/control/route/cluster_load.h"
#include "lib/control/route/planner.h"

namespace cantle::route {

enum class Freedom : uint8_t {
  new_copies,  // only redirect the copies and leader changes that the plan makes anyway
  any,
};

// `plan` was made from `before`. `leaders`: the table has leaders. With `copysets`, every row is one of them,
// and partitions move as a whole.
void balance_cluster(Plan& plan, const Table& before, std::span<const Server> servers, const Background& background,
                     Freedom freedom, bool leaders, std::span<const Copyset> copysets = {});

}  // namespace cantle::route
