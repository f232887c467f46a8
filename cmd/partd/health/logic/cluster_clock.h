// ClusterClock: the time that a majority of the cluster's servers agree on. Versions and expiry use it, so that one
// wrong wall clock can neither delete records nor hide later writes.
//
// The time is unknown at startup. It becomes known when a majority of the wall clocks are within kSkewMaxMs of each
// other, or from a peer that already knows it. The steady clock then carries it through outages and clock steps.
//
// Push versions never go back. If the cluster's time does, the version time runs at half speed until the cluster's
// time has caught up. Servers share the moment at which that happens, so their versions stay ordered in real time.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/common/model/verdict.h"

namespace cantle::proto::health {

// A majority's new time takes effect after this long, so that a brief step changes nothing.
constexpr base::Duration kStepHold = std::chrono::seconds(3);

struct Now {
  base::Instant at;
  base::WallMs wall = 0;
};
// A clock's reading at instant zero of this server's steady clock. It changes only when that clock drifts or steps.
using Origin = int64_t;
inline Origin origin_of(const Now& now) { return static_cast<int64_t>(now.wall) - base::to_ms(now.at.since_boot); }

class ClusterClock {
 public:
  struct Evidence {
    size_t servers = 0;             // in the cluster, this one included; 0: unknown
    std::vector<Origin> peers;      // their wall clocks
    std::optional<Origin> hearsay;  // the cluster's time according to a peer
  };
  void update(const Now& now, const Evidence& evidence);
  // This server has stored or assigned a push version with this timestamp.
  void saw_version(const Now& now, base::WallMs version_ms);
  // Some server has stored one. While the time is unknown, new versions follow it.
  void saw_published_version(base::Instant at, base::WallMs version_ms);
  void extend_versions_until(base::WallMs until) { versions_until_ = std::max(versions_until_, until); }

  model::ClockState state(const Now& now) const;
  std::optional<base::WallMs> time(const Now& now) const;
  // The cluster's time or, while that is unknown, a time that has certainly passed.
  base::WallMs time_at_least(const Now& now) const;
  // The timestamp for a new push version. It is never ahead of the other servers' version time.
  base::WallMs version_time(const Now& now) const;
  // The version time for judging whether a received version is plausible. It trusts an unconfirmed wall clock.
  base::WallMs version_limit(const Now& now) const { return agreed_ ? version_time(now) : now.wall; }
  // The cluster's time at which the version time had this value.
  base::WallMs time_of_version(base::WallMs version_ms) const;
  base::WallMs versions_until() const { return versions_until_; }

 private:
  std::optional<Origin> agreed_;
  std::optional<base::Instant> disputed_since_;  // a majority has had another time since then
  std::optional<Origin> at_least_;
  Now published_;  // the newest published version, and when it was first seen
  base::WallMs versions_until_ = 0;
};

}  // namespace cantle::proto::health
