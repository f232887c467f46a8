// CpuShortage: whether the event loop spends much of its time waiting for a CPU.
#pragma once

#include <chrono>

#include "lib/common/base/time.h"

namespace cantle::proto::health {

class CpuShortage {
 public:
  static constexpr base::Duration kSampleEvery = std::chrono::milliseconds(100);

  bool wants_sample(base::Instant now) const { return now - sampled_at_ >= kSampleEvery; }

  // `waited` is the loop's total time in the kernel's run queue. A shortage starts at a third of the elapsed time. It
  // lasts down to an eighth, because SyncRounds then roughly halves the wait.
  void sample(base::Instant now, base::Duration waited) {
    if (waited < waited_) waited = waited_;  // a failed reading is zero
    short_ = (waited - waited_) * (short_ ? 8 : 3) >= now - sampled_at_;
    sampled_at_ = now;
    waited_ = waited;
  }

  bool is_short() const { return short_; }

 private:
  base::Instant sampled_at_{};
  base::Duration waited_{};
  bool short_ = false;
};

}  // namespace cantle::proto::health
