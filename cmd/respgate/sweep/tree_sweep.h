// Deletes the unreachable pages of one tree, and its owner record if the tree has no head.
//
// It is safe beside writers and other sweepers; test/models/page_sweep_test.cc checks these rules:
//   * Only pages that were listed before it starts are deleted.
//   * It gives the owner a new version before the read of the head that decides. That aborts every writer that has
//     staged one of the listed pages, and fails on a table that a restore or mirror is filling.
//   * A tree without a head needs no such write, which a full server would refuse. Deleting its owner has the same
//     effects, provided that the delete checks the head.
//   * Every delete checks that the owner is unchanged, or still absent.
//
// A load writes pages, owner and head in any order. So the owner is read, and records are deleted, only while no load
// is in progress. A load that starts and ends in between has rewritten the owner.
//
// It writes nothing to a tree without garbage.
#pragma once

#include <cstdint>
#include <string>

#include "cmd/respgate/sweep/logic/page_marks.h"
#include "lib/client/client.h"
#include "lib/common/io/task.h"
#include "lib/redis/page_records.h"

namespace cantle::respgate {

struct SweepTarget {
  client::Client& client;
  const std::string& table;
  base::Duration timeout;
  uint64_t& deleted;  // counts page records
};

// conflict: writers kept the tree busy. cancelled: a load is in progress.
io::Task<> sweep_tree(SweepTarget target, TreeId tree, PageMarks listed);

}  // namespace cantle::respgate
