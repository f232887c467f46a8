// StampHolds: the LSNs of the read stamps that this server has issued and that may still be checked.
//
// The check `unchanged` of a range or an absent key fails once any later tombstone of its partition is erased, so early
// collection stops at the oldest of these LSNs. They are kept only in memory, because a restart invalidates all stamps.
// Stamps issued close together share an entry, which keeps a partition to about ten entries.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"

namespace cantle::proto::tombstones {

// Whether a disk is so full that stamps must not delay collection. False if its size is unknown (0).
bool is_space_short(uint64_t free_bytes, uint64_t total_bytes);

class StampHolds {
 public:
  // Holds `lsn` for `time`, and at most an eighth longer.
  void add(const model::PartitionId& partition, model::Lsn lsn, base::Instant now, base::Duration time);
  void expire(base::Instant now);

  bool empty() const { return partitions_.empty(); }
  std::optional<model::Lsn> oldest(const model::PartitionId& partition) const;

 private:
  struct Hold {
    model::Lsn lsn;
    base::Instant until;
  };
  std::map<model::PartitionId, std::vector<Hold>> partitions_;  // no vector is empty
};

}  // namespace cantle::proto::tombstones
