// GroupCommit decides when the leaders of a busy server delay their next blocks to make them larger.
//
// Every replica pays a fixed cost per block. That matters only under load and with a fast disk, so nothing is delayed
// while few writes are in progress or while syncs are slow. Leader::tick() ends a delay after kHoldMost.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "lib/common/base/time.h"

namespace cantle::proto::quorum {

class GroupCommit {
 public:
  struct Limits {
    size_t busy_writes;  // in progress on the server
    base::Duration fast_sync;
    uint32_t block_records;
    size_t round_writes = 12;
    size_t round_block_bytes = size_t{8} << 10;
  };
  static const Limits kDefaults;
  explicit GroupCommit(const Limits& limits = kDefaults) : limits_(limits) {}

  // A leader's block has entered the journal; the oldest such block is durable or has failed.
  void appended(base::Instant now) { unsynced_.push_back(now); }
  void synced(base::Instant now);
  void note_block_size(size_t bytes) { mean_block_bytes_ = (mean_block_bytes_ * 7 + bytes) / 8; }

  // Whether the batches of all partitions should stay open until the next synced().
  bool waits_for_sync(base::Instant now, size_t writes) const;
  // For SyncRounds. With fewer writes there is little to gather, and the delay of each message matters more.
  // Large blocks already share a sync well, and gain more if the loop works during it.
  bool wants_rounds(size_t writes) const {
    return writes >= limits_.round_writes && mean_block_bytes_ < limits_.round_block_bytes;
  }
  // For Leader::flush().
  uint32_t min_records(size_t writes) const;

 private:
  Limits limits_;
  std::deque<base::Instant> unsynced_;
  base::Duration last_sync_{};
  size_t mean_block_bytes_ = 0;
};

}  // namespace cantle::proto::quorum
