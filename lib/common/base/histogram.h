// Histogram: counts durations in fixed buckets. It neither locks nor allocates.
#pragma once

#include <array>
#include <cstddef>

#include "lib/common/base/time.h"

namespace cantle::base {

struct Histogram {
  // Inclusive upper bounds. One more bucket takes everything longer.
  static constexpr std::array<Duration, 18> kBounds = {25us, 50us, 100us, 250us, 500us, 1ms, 2500us, 5ms, 10ms,
                                                       25ms, 50ms, 100ms, 250ms, 500ms, 1s,  2500ms, 5s,  10s};

  void add(Duration duration) {
    size_t bucket = 0;
    while (bucket < kBounds.size() && duration > kBounds[bucket]) bucket++;
    counts[bucket]++;
    sum_seconds += std::chrono::duration<double>(duration).count();
  }

  std::array<uint64_t, kBounds.size() + 1> counts{};  // not cumulative
  double sum_seconds = 0;
};

}  // namespace cantle::base
