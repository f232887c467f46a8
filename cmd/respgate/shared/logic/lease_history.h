// LeaseHistory: decides whether a gateway without a lease is gone.
//
// A lease also expires while its servers are down. A missing one therefore counts only once it has been readable for
// long enough that a live gateway would have renewed it.
#pragma once

#include <map>

#include "cmd/respgate/shared/logic/directory.h"

namespace cantle::respgate {

class LeaseHistory {
 public:
  enum class Verdict : uint8_t { live, undecided, gone };
  static constexpr std::chrono::milliseconds kReadGapMax{1500}, kTimeToRenew{2000};

  // Call after each successful read of a lease.
  Verdict observe(uint64_t gateway, bool has_lease, base::Instant now) {
    if (entries_.size() > kGatewaysMax)
      std::erase_if(entries_, [&](const auto& entry) { return now - entry.second.read_at > kReadGapMax; });
    auto& entry = entries_.try_emplace(gateway, Entry{now, now}).first->second;
    if (now - entry.read_at > kReadGapMax) entry.readable_since = now;
    entry.read_at = now;
    entry.gone = !has_lease && (entry.gone || now - entry.readable_since >= kTimeToRenew);
    return has_lease ? Verdict::live : entry.gone ? Verdict::gone : Verdict::undecided;
  }

 private:
  struct Entry {
    base::Instant readable_since, read_at;
    bool gone = false;
  };
  std::map<uint64_t, Entry> entries_;
};

}  // namespace cantle::respgate
