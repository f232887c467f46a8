#include "lib/client/transport/logic/distances.h"

#include <algorithm>

namespace cantle::client {

namespace {

constexpr base::Duration kDistanceProbeEvery = std::chrono::seconds(2);
constexpr base::Duration kDistanceNoise = std::chrono::milliseconds(5);
constexpr base::Duration kDistanceUnknown = std::chrono::hours(1);
constexpr size_t kDistanceSamples = 3;

}  // namespace

bool Distances::start_probe(const model::ServerId& server, base::Instant now) {
  auto& state = servers_[server];
  if (state.probing || now < state.due) return false;
  state.probing = true;
  return true;
}

void Distances::probed(const model::ServerId& server, base::Instant now, std::optional<base::Duration> round_trip) {
  auto& state = servers_[server];
  state.probing = false;
  state.failed = !round_trip;
  // The first sample may include connecting, so the second follows at once.
  state.due = round_trip && state.samples.empty() ? now : now + kDistanceProbeEvery;
  if (!round_trip) return state.samples.clear();
  if (state.samples.size() == kDistanceSamples) state.samples.erase(state.samples.begin());
  state.samples.push_back(*round_trip);
}

base::Duration Distances::distance(const model::ServerId& server) const {
  const auto it = servers_.find(server);
  return it == servers_.end() || it->second.samples.empty() ? kDistanceUnknown : std::ranges::min(it->second.samples);
}

bool Distances::awaited(std::span<const model::ServerId> servers) const {
  bool probing = false;
  for (const auto& server : servers) {
    const auto it = servers_.find(server);
    if (it == servers_.end()) continue;
    if (!it->second.samples.empty()) return false;
    probing = probing || (it->second.probing && !it->second.failed);
  }
  return probing;
}

void Distances::sort(std::span<model::ServerId> servers) const {
  auto nearest = kDistanceUnknown;
  for (const auto& server : servers) nearest = std::min(nearest, distance(server));
  const auto near = nearest + nearest / 4 + kDistanceNoise;
  const auto rank = [&](const model::ServerId& server) { return std::max(near, distance(server)); };
  // Insertion sort: stable, and without an allocation for these few replicas.
  for (auto it = servers.begin(); it != servers.end(); ++it)
    std::rotate(std::ranges::upper_bound(servers.begin(), it, rank(*it), {}, rank), it, it + 1);
}

}  // namespace cantle::client
