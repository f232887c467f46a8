// Finds the write locks that a read of a range must wait for.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/quorum/logic/key_range.h"
#include "cmd/partd/quorum/logic/quorum_judge.h"

namespace cantle::partd::quorum {

struct WriteLocks {
  std::vector<proto::quorum::Blocker> locks{};  // in key order
  bool complete = true;                         // false: search again after waiting for one of them
};

// The search ends at the first lock of a large transaction, which may have a million. It skips the locks of `own`.
inline WriteLocks find_write_locks(const store::TxnEntries& entries, const model::PartitionId& partition,
                                   const proto::quorum::KeyRange& range, bool reverse = false,
                                   const model::AttemptId& own = {}) {
  WriteLocks found;
  const auto add = [&](const std::string& key, const model::TxnEntry& lock) {
    if (lock.kind != model::TxnEntryKind::write_lock || (!own.none() && lock.attempt == own) || !range.contains(key))
      return false;
    found.locks.push_back({key, lock.attempt});
    return lock.large;
  };
  found.complete = !entries.any_lock(partition, range.routing_keys, add, reverse);
  if (reverse) std::ranges::reverse(found.locks);
  return found;
}

}  // namespace cantle::partd::quorum
