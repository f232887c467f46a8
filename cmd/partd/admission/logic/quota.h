// The arithmetic of the table options max_rate and max_bytes.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"

namespace cantle::proto::admission {

// Allows `rate` requests per second, in bursts of up to one second's worth.
class RateLimiter {
 public:
  // Zero if a request is allowed now.
  base::Duration wait(uint64_t rate, base::Instant now) const {
    return std::max(paid_until_ + cost(rate) - now - kBurst, base::Duration::zero());
  }
  void take(uint64_t rate, base::Instant now) { paid_until_ = std::max(paid_until_, now) + cost(rate); }

 private:
  static constexpr base::Duration kBurst = std::chrono::seconds(1);
  static base::Duration cost(uint64_t rate) { return kBurst / static_cast<int64_t>(rate); }
  base::Instant paid_until_{};
};

// Every partition of a table, with the sizes that its replicas reported.
using SizeReports = std::map<model::PartitionId, std::vector<uint64_t>>;

// Sums the medians, so that one lagging replica has no effect. While a partition is unreported, the size cannot fall.
inline uint64_t table_size(SizeReports reports, uint64_t previous) {
  uint64_t total = 0, least = 0;
  for (auto& [partition, sizes] : reports) {
    std::sort(sizes.begin(), sizes.end());
    if (sizes.empty())
      least = previous;
    else
      total += sizes[sizes.size() / 2];
  }
  return std::max(total, least);
}

}  // namespace cantle::proto::admission
