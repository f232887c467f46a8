#include "cmd/partd/expiry/logic/clock.h"

#include <algorithm>
#include <cstdlib>

#include "cmd/partd/push/logic/hlc.h"

namespace cantle::proto::expiry {

void Clock::update(base::Instant now, base::WallMs wall, std::vector<int64_t> offsets_ms) {
  const auto too_far = [](int64_t ms) { return std::llabs(ms) > static_cast<int64_t>(kSkewMaxMs); };
  const int64_t origin = static_cast<int64_t>(wall) - base::to_ms(now.since_boot);
  if (wall_origin_ms_ && too_far(origin - *wall_origin_ms_)) hold_until_ = now + kStepHold;
  wall_origin_ms_ = origin;
  if (now < hold_until_) return;

  offsets_ms.push_back(0);
  std::sort(offsets_ms.begin(), offsets_ms.end());
  // In a tie, any time between the two middle clocks is a median; take the one nearest to this server's.
  const auto median =
      std::clamp<int64_t>(0, offsets_ms[(offsets_ms.size() - 1) / 2], offsets_ms[offsets_ms.size() / 2]);
  origin_ms_ = origin + (too_far(median) ? median : 0);
}

base::WallMs Clock::read(base::Instant now) const {
  return static_cast<base::WallMs>(std::max<int64_t>(origin_ms_ + base::to_ms(now.since_boot), 1));
}

}  // namespace cantle::proto::expiry
