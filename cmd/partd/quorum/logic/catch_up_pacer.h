// CatchUpPacer: spaces out the journal reads for a lagging follower while the leader is also taking writes.
//
// At full speed, catch-up fills the disk and network queues that new writes have to pass. The pacer allows one small
// part per interval, plus a multiple of the bytes being written, so that the follower gains on any write rate.
#pragma once

#include <algorithm>
#include <cstddef>

#include "lib/common/base/time.h"

namespace cantle::proto::quorum {

class CatchUpPacer {
 public:
  static constexpr size_t kPartBytes = size_t{256} << 10;
  static constexpr base::Duration kInterval = std::chrono::milliseconds(3);
  static constexpr base::Duration kIdleAfter = std::chrono::milliseconds(50);
  // A part holds whole blocks, so it may be only half full.
  static constexpr size_t kCreditPerByte = 4, kCreditMax = size_t{16} << 20;

  void wrote(base::Instant now, size_t bytes) {
    active_until_ = now + kIdleAfter;
    credit_ = std::min(credit_ + bytes * kCreditPerByte, kCreditMax);
  }
  // True if a part of this size may be sent without pacing.
  bool exempt(base::Instant now, size_t bytes) {
    if (now >= active_until_) return true;
    if (credit_ < bytes) return false;
    credit_ -= bytes;
    return true;
  }

 private:
  base::Instant active_until_{};
  size_t credit_ = 0;
};

}  // namespace cantle::proto::quorum
