// RecentFaults: keeps a program that plans repeatedly from redirecting moves because a server was briefly unfit.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/control/route/topology.h"

namespace cantle::route {

class RecentFaults {
 public:
  // A server that has been unfit for less than `settle` becomes read-only instead: it receives nothing new, but what
  // was planned for it stays.
  std::vector<Server> mask(std::vector<Server> servers, base::Instant now, base::Duration settle) {
    auto earlier = std::exchange(lasting_from_, {});
    for (auto& s : servers) {
      if (s.unfit()) {
        const auto from = lasting_from_[s.id] = earlier.try_emplace(s.id, now + settle).first->second;
        if (now >= from) continue;
        s.readonly = true;
      }
      s.verdict = {};
    }
    return servers;
  }

 private:
  std::map<model::ServerId, base::Instant> lasting_from_;
};

}  // namespace cantle::route
