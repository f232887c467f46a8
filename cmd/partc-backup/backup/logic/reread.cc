#include "cmd/partc-backup/backup/logic/reread.h"

#include <algorithm>
#include <functional>

namespace cantle::backup {

std::vector<size_t> ranges_to_reread(const std::vector<StoredRange>& ranges, const RereadTimes& times) {
  // A time in the future comes from a wrong clock, and must not postpone the check.
  const auto age_ms = [&](size_t index) {
    const auto read_ms = ranges[index].read_ms;
    return read_ms == 0 || read_ms > times.now_ms ? UINT64_MAX : times.now_ms - read_ms;
  };
  std::vector<size_t> chosen;
  uint64_t total = 0;
  for (size_t index = 0; index < ranges.size(); index++) {
    if (ranges[index].bytes != 0) chosen.push_back(index);
    total += ranges[index].bytes;
  }
  std::ranges::stable_sort(chosen, std::greater<>(), age_ms);
  const auto elapsed_ms = times.now_ms - std::min(times.now_ms, times.previous_ms);
  if (elapsed_ms >= times.period_ms) return chosen;
  const double share = static_cast<double>(elapsed_ms) / static_cast<double>(times.period_ms);
  const auto wanted = std::max(kRereadBytesMin, static_cast<uint64_t>(share * static_cast<double>(total)));
  size_t count = 0;
  for (uint64_t bytes = 0; count < chosen.size() && (bytes < wanted || age_ms(chosen[count]) >= times.period_ms);)
    bytes += ranges[chosen[count++]].bytes;
  chosen.resize(count);
  return chosen;
}

}  // namespace cantle::backup
