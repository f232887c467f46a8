// The pace of background work while clients overload the server. It never stops.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "lib/common/base/time.h"

namespace cantle::proto::admission {

// Between two index pages of an expiry or tombstone sweep.
constexpr base::Duration sweep_pause(bool overloaded) { return std::chrono::milliseconds(overloaded ? 100 : 2); }

// Spaces the parts of all snapshots. Their transfers shrink their windows in response to the delay.
class CopyPace {
 public:
  static constexpr int64_t kBytesPerSecond = int64_t{4} << 20;
  static constexpr base::Duration kDelayMax = std::chrono::seconds(1);  // well below the timeout of a part

  // When this part may start. The results never decrease.
  base::Instant reserve(size_t bytes, base::Instant now) {
    const auto start = std::clamp(free_at_, now, now + kDelayMax);
    free_at_ = start + std::chrono::microseconds(static_cast<int64_t>(bytes) * 1'000'000 / kBytesPerSecond);
    return start;
  }

 private:
  base::Instant free_at_{};
};

// Decides which log blocks this server may delay for a move: those committed before its first request, and only while
// the target's lag has not grown since then. Without the second rule, each new source would delay a longer backlog.
class LogBacklog {
 public:
  // The arguments are LSNs: the first block that the target needs, and the last committed one.
  LogBacklog(uint64_t from, uint64_t commit) : first_from_(from), first_commit_(commit) {}
  bool may_delay(uint64_t from, uint64_t commit) const {
    const bool lag_has_grown = commit + first_from_ > first_commit_ + from;  // no subtraction, which could wrap
    return from <= first_commit_ && !lag_has_grown;
  }

 private:
  uint64_t first_from_, first_commit_;
};

}  // namespace cantle::proto::admission
