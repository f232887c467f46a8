// Slows the clocks and timers of a sanitizer build, so that every heartbeat, lease and deadline grows by one factor.
//
// CANTLE_TIME_SCALE="FACTOR ORIGIN" must be the same in all processes of a cluster. At ORIGIN, in seconds since 1970,
// their wall clocks agree with the real one. Other builds ignore the variable.
#pragma once

#include <cstdint>
#include <cstdlib>

namespace cantle::base {

struct TimeScale {
  int64_t factor = 1;
  int64_t origin_ms = 0;

  uint64_t wall_ms(int64_t real_ms) const { return origin_ms + (real_ms - origin_ms) / factor; }
};

inline TimeScale time_scale() {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  static const TimeScale scale = [] {
    char* text = std::getenv("CANTLE_TIME_SCALE");
    const int64_t factor = text == nullptr ? 1 : std::strtol(text, &text, 10);
    return factor <= 1 ? TimeScale{} : TimeScale{factor, std::strtol(text, nullptr, 10) * 1000};
  }();
  return scale;
#else
  return {};
#endif
}

}  // namespace cantle::base
