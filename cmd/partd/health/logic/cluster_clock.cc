#include "cmd/partd/health/logic/cluster_clock.h"

#include <algorithm>
#include <cstdlib>

#include "cmd/partd/push/logic/hlc.h"

namespace cantle::proto::health {

namespace {

bool close_to(Origin a, Origin b) { return std::llabs(a - b) <= static_cast<int64_t>(kSkewMaxMs); }

base::WallMs reading(Origin origin, base::Instant at) {
  return static_cast<base::WallMs>(std::max<int64_t>(origin + base::to_ms(at.since_boot), 1));
}

// The time of a majority whose clocks are all close to each other: this server's own, if it is part of one.
std::optional<Origin> majority_origin(Origin own, std::vector<Origin> clocks, size_t servers) {
  const size_t needed = servers / 2 + 1;
  clocks.push_back(own);
  std::sort(clocks.begin(), clocks.end());
  std::optional<Origin> found;
  for (size_t first = 0; servers != 0 && first + needed <= clocks.size(); first++) {
    const Origin low = clocks[first], high = clocks[first + needed - 1];
    if (!close_to(low, high)) continue;
    if (close_to(own, low) && close_to(own, high)) return own;
    found = clocks[first + needed / 2];
  }
  return found;
}

}  // namespace

void ClusterClock::update(const Now& now, const Evidence& evidence) {
  const auto majority = majority_origin(origin_of(now), evidence.peers, evidence.servers);
  if (!agreed_) {
    agreed_ = majority ? majority : evidence.hearsay;
  } else if (!majority || close_to(*majority, *agreed_)) {
    agreed_ = majority.value_or(*agreed_);
    disputed_since_.reset();
  } else if (!disputed_since_) {
    disputed_since_ = now.at;
  } else if (now.at - *disputed_since_ >= kStepHold) {
    agreed_ = majority;
    disputed_since_.reset();
  }
}

void ClusterClock::saw_version(const Now& now, base::WallMs version_ms) {
  // Only the first call counts: later versions can come from this very bound.
  if (!at_least_) at_least_ = origin_of({now.at, version_ms});
  const auto cluster = time(now);
  if (cluster && version_ms > version_time(now) + kSkewMaxMs) extend_versions_until(2 * version_ms - *cluster);
}

void ClusterClock::saw_published_version(base::Instant at, base::WallMs version_ms) {
  if (version_ms > published_.wall) published_ = {at, version_ms};
}

model::ClockState ClusterClock::state(const Now& now) const {
  if (!agreed_) return model::ClockState::unconfirmed;
  return close_to(origin_of(now), *agreed_) ? model::ClockState::confirmed : model::ClockState::wrong;
}

std::optional<base::WallMs> ClusterClock::time(const Now& now) const {
  if (!agreed_) return std::nullopt;
  return close_to(origin_of(now), *agreed_) ? now.wall : reading(*agreed_, now.at);
}

base::WallMs ClusterClock::time_at_least(const Now& now) const {
  if (const auto cluster = time(now)) return *cluster;
  return std::min(now.wall, at_least_ ? reading(*at_least_, now.at) : 1);
}

base::WallMs ClusterClock::version_time(const Now& now) const {
  const auto cluster = time_at_least(now);
  if (!agreed_ && published_.wall != 0)
    return std::max({cluster, published_.wall + 1, std::min(now.wall, reading(origin_of(published_), now.at))});
  return agreed_ && cluster < versions_until_ ? (cluster + versions_until_) / 2 : cluster;
}

base::WallMs ClusterClock::time_of_version(base::WallMs version_ms) const {
  if (version_ms >= versions_until_) return version_ms;
  return 2 * version_ms - std::min(2 * version_ms, versions_until_);
}

}  // namespace cantle::proto::health
