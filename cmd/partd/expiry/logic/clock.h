// Clock: the time by which a server expires records. Expiry deletes data, so one wrong wall clock must not cause it.
//
// partd uses health::ClusterClock instead; this class remains for programs that were written against it.
// It follows the wall clock, except that
//   * a clock more than kSkewMaxMs from the median of the servers, this one included, is replaced by that median;
//   * a step of more than kSkewMaxMs is ignored for kStepHold, while the peers' offsets are measured again.
#pragma once

#include <optional>
#include <vector>

#include "lib/base/time.h"

namespace cantle::proto::expiry {

constexpr base::Duration kStepHold = std::chrono::seconds(3);

class Clock {
 public:
  // `offsets_ms`: the clock of each reachable peer minus `wall`.
  void update(base::Instant now, base::WallMs wall, std::vector<int64_t> offsets_ms);
  base::WallMs read(base::Instant now) const;

 private:
  // Unix time at instant zero.
  int64_t origin_ms_ = 0;
  std::optional<int64_t> wall_origin_ms_;
  base::Instant hold_until_;
};

}  // namespace cantle::proto::expiry
