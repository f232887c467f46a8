// SessionGaps: the partitions of one table whose session token may not cover this client's transactions. Pure.
//
// A transaction's reply has no log positions. The next session read of each partition it touched is therefore made
// linearizable, and that read's position becomes the token. The position is at or after the transaction's locks, and
// session reads wait for locks, so the token covers the transaction's other keys in the partition too.
//
// Use
//   gaps.open(partition);                     // a transaction touched it
//   const auto gap = gaps.find(partition);    // before a read is sent; 0: the token is sufficient
//   gaps.close(partition, gap);               // a linearizable read has answered
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>

#include "lib/common/model/ids.h"

namespace cantle::client {

class SessionGaps {
 public:
  void open(const model::PartitionId& partition) { partitions_[partition].opened = ++count_; }
  // The keys may be in other partitions now, so every partition needs one linearizable read.
  void map_changed() {
    all_opened_ = count_;
    partitions_.clear();
  }
  uint64_t find(const model::PartitionId& partition) const {
    const auto it = partitions_.find(partition);
    if (it == partitions_.end()) return all_opened_;
    const uint64_t opened = std::max(it->second.opened, all_opened_);
    return opened > it->second.closed ? opened : 0;
  }
  // A gap that opened after the read was sent stays open.
  void close(const model::PartitionId& partition, uint64_t gap) {
    auto& closed = partitions_[partition].closed;
    closed = std::max(closed, gap);
  }

 private:
  struct Gap {
    uint64_t opened = 0, closed = 0;
  };
  uint64_t count_ = 0, all_opened_ = 0;
  std::map<model::PartitionId, Gap> partitions_;
};

}  // namespace cantle::client
