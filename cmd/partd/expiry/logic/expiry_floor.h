// ExpiryFloor: the latest time by which this server knows that records have been treated as expired. Pure.
//
// Clocks differ, so a record can be deleted on one server while another with the same expiry time is still valid on a
// second. The second server then raises its floor, and uses it in place of its clock until the clock has caught up.
//
// Invariant: the floor is at most kLeadMaxMs ahead of the clock, so a wrong clock has no lasting effect.
#pragma once

#include <algorithm>
#include <cstdint>

#include "lib/common/base/time.h"

namespace cantle::proto::expiry {

class ExpiryFloor {
 public:
  static constexpr uint64_t kLeadMaxMs = 10'000;  // the most that two accepted clocks can differ

  void raise(base::WallMs time, base::WallMs clock) {
    if (time <= clock + kLeadMaxMs) floor_ = std::max(get(clock), time);
  }
  base::WallMs get(base::WallMs clock) {
    if (floor_ > clock + kLeadMaxMs) floor_ = 0;  // the cluster's time has stepped back
    return floor_;
  }
  bool is_after(base::WallMs time) const { return floor_ > time; }

 private:
  base::WallMs floor_ = 0;
};

}  // namespace cantle::proto::expiry
