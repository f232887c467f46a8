// Backoff: exponential delays between retries. It has no clock and no jitter; callers add those.
//
//   Backoff backoff{50ms, 1s};
//   retry_at = now + backoff.next();    // after each failure: 50 ms, 100 ms, ..., 1 s, 1 s
//   backoff.reset();                    // after a success
#pragma once

#include <algorithm>
#include <cstdint>

#include "lib/common/base/time.h"

namespace cantle::base {

class Backoff {
 public:
  constexpr Backoff(Duration first, Duration limit) : first_(first), limit_(limit) {}

  constexpr Duration next() { return after(failures_++); }
  // What next() would return.
  constexpr Duration peek() const { return after(failures_); }
  // The first delay doubled this many times, up to the limit.
  constexpr Duration after(uint64_t doublings) const {
    const auto shift = std::min<uint64_t>(doublings, 63);
    return first_.count() > limit_.count() >> shift ? limit_ : Duration(first_.count() << shift);
  }
  // Calls of next() since the last reset().
  constexpr uint64_t failures() const { return failures_; }
  constexpr void reset() { failures_ = 0; }

 private:
  Duration first_, limit_;
  uint64_t failures_ = 0;
};

}  // namespace cantle::base
