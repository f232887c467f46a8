// CopyThrottle: limits the bytes per second that a server sends to new replicas, per table.
//
// The size of a read is known only afterwards, so a sender takes a grant first and then reports what it used:
//   if (const auto grant = throttle.take(table, rate, wanted, now)) read(grant->bytes);
//   throttle.settle(*grant, bytes_sent);
#pragma once

#include <algorithm>
#include <map>
#include <optional>

#include "lib/common/base/time.h"
#include "lib/common/model/ids.h"

namespace cantle::proto {

class CopyThrottle {
 public:
  struct Grant {
    model::TableUuid table;
    size_t bytes = 0;
    bool limited = false;
  };

  // Nothing: the table has used up its budget for now. A `rate` of 0 is no limit.
  std::optional<Grant> take(const model::TableUuid& table, uint64_t rate, size_t wanted, base::Instant now) {
    if (rate == 0) return Grant{table, wanted, false};
    const double burst = std::max(1.0, static_cast<double>(rate) * kBurstSeconds);
    if (!buckets_.contains(table))
      std::erase_if(buckets_, [now](const auto& entry) { return now - entry.second.at > kForgetAfter; });
    auto& bucket = buckets_.try_emplace(table, Bucket{burst, now}).first->second;
    const std::chrono::duration<double> passed = now - bucket.at;
    bucket = {std::min(burst, bucket.bytes + passed.count() * static_cast<double>(rate)), now};
    if (bucket.bytes <= 0) return std::nullopt;
    const size_t bytes = std::min(wanted, static_cast<size_t>(burst));
    bucket.bytes -= static_cast<double>(bytes);
    return Grant{table, bytes, true};
  }

  void settle(const Grant& grant, size_t sent) {
    if (grant.limited) buckets_[grant.table].bytes += static_cast<double>(grant.bytes) - static_cast<double>(sent);
  }

 private:
  static constexpr double kBurstSeconds = 0.1;
  static constexpr base::Duration kForgetAfter = std::chrono::minutes(1);
  struct Bucket {
    double bytes = 0;  // negative: in debt
    base::Instant at;
  };
  std::map<model::TableUuid, Bucket> buckets_;
};

}  // namespace cantle::proto
