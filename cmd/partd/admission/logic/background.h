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

}  // namespace cantle::proto::admission
