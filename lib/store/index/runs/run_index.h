// Sorted runs on top of a checksummed Index. open_lmdb() and MemIndexFactory apply this wrapper, so every reader of
// Db::records sees the runs and the tree as one database. design/store.md describes the stored format.
//
// A scattered put rewrites a whole page of the tree. After WriteTxn::write_run(), puts are packed into blocks instead.
// The blocks are rows of the same LMDB environment, so transactions, snapshots and other processes need nothing new.
//
// Invariants
//   * The row of a key is the one in the newest run that has the key, or else the one in the tree.
//   * A delete, or a put into the tree, removes the key from every run.
//   * Damage never exposes a replaced row.
//
// Threads: as index.h.
#pragma once

#include <memory>

#include "lib/store/index/index.h"

namespace cantle::store {

// `tree` comes from with_checksums().
std::unique_ptr<Index> with_runs(std::unique_ptr<Index> tree);

}  // namespace cantle::store
