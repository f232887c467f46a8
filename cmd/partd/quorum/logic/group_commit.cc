#include "cmd/partd/quorum/logic/group_commit.h"

#include <algorithm>

#include "lib/common/base/check.h"

namespace cantle::proto::quorum {

const GroupCommit::Limits GroupCommit::kDefaults{32, std::chrono::milliseconds(5), 16};

void GroupCommit::synced(base::Instant now) {
  CHECK(!unsynced_.empty());
  last_sync_ = now - unsynced_.front();
  unsynced_.pop_front();
}

bool GroupCommit::waits_for_sync(base::Instant now, size_t writes) const {
  return writes >= limits_.busy_writes && !unsynced_.empty() &&
         std::max(last_sync_, now - unsynced_.front()) < limits_.fast_sync;
}

uint32_t GroupCommit::min_records(size_t writes) const {
  return writes >= limits_.busy_writes ? limits_.block_records : 0;
}

}  // namespace cantle::proto::quorum
