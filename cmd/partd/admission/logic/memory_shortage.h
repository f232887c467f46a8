// MemoryShortage: decides when a lack of memory has lasted long enough to make the server unfit.
//
// Giving up leaderships frees memory, and getting them back may use it up again. So a shortage ends only after a calm
// period, which doubles each time that the shortage returns soon.
#pragma once

#include <algorithm>

#include "cmd/partd/admission/logic/memory_plan.h"
#include "lib/common/base/time.h"

namespace cantle::proto::admission {

class MemoryShortage {
 public:
  static constexpr base::Duration kBeginsAfter = std::chrono::seconds(5);
  static constexpr base::Duration kCalmMin = std::chrono::seconds(10), kCalmMax = std::chrono::minutes(10);

  // Call it several times a second.
  void observe(base::Instant now, MemoryPressure pressure) {
    const auto step = std::min<base::Duration>(now - observed_at_, std::chrono::seconds(1));
    observed_at_ = now;
    if (pressure != MemoryPressure::none) calm_since_ = now;
    if (lasting_) {
      lasting_ = now - calm_since_ < calm_needed_;
      ended_at_ = now;
      return;
    }
    // Refusals free memory for a moment, so a short relief only subtracts its own length.
    refusing_ = std::max(refusing_ + (pressure == MemoryPressure::refuse ? step : -step), {});
    if (refusing_ < kBeginsAfter) return;
    calm_needed_ = now - ended_at_ < kCalmMax ? std::clamp(2 * calm_needed_, kCalmMin, kCalmMax) : kCalmMin;
    refusing_ = {};
    lasting_ = true;
  }
  bool lasting() const { return lasting_; }

 private:
  base::Instant observed_at_{}, calm_since_{}, ended_at_{};
  base::Duration refusing_{}, calm_needed_{};
  bool lasting_ = false;
};

}  // namespace cantle::proto::admission
