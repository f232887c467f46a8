#include "cmd/partd/health/logic/monitor.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/push/logic/hlc.h"

namespace cantle::proto::health {

namespace {

constexpr base::Duration kSampleRoundTripMax = std::chrono::seconds(1);
constexpr base::Duration kTickGapMax = std::chrono::milliseconds(750);
constexpr size_t kRunsSeenMax = 4096;
constexpr size_t kRoundTripsKept = 8;

// Probes are most of an idle server's work, so fit servers exchange fewer of them.
base::Duration calm_probe_interval(base::Duration interval, int64_t peers) {
  constexpr base::Duration kPerPeer = std::chrono::milliseconds(50), kLongest = std::chrono::seconds(2);
  return std::max(interval, std::min(kPerPeer * peers, kLongest));
}

base::Duration probe_silence_limit(base::Duration interval, int64_t peers) {
  return calm_probe_interval(interval, peers) + (kSilentProbes - 1) * interval;
}

}  // namespace

base::Duration Monitor::interval() const {
  return std::max<base::Duration>(kProbeEvery, kProbeEveryPerPeer * std::ssize(peers_));
}

bool Monitor::many_peers() const { return interval() > kProbeEvery; }

bool Monitor::fresh(const Now& now, const Peer& peer) const {
  return peer.answered_at && now.at - *peer.answered_at <= probe_silence_limit(interval(), std::ssize(peers_));
}

void Monitor::set_servers(const Now& now, const Servers& members, const Servers& running) {
  servers_known_ = true;
  std::erase_if(peers_, [&](const auto& p) { return !members.contains(p.first) && !running.contains(p.first); });
  for (const auto& id : members) peers_[id];
  for (const auto& id : running) peers_[id];
  for (auto& [id, peer] : peers_) {
    const bool runs = running.contains(id);
    if (runs && !peer.running) peer.next_probe = peer.silent_since = now.at;
    peer.running = runs;
  }
  judge(now);
}

std::vector<model::ServerId> Monitor::tick(const Now& now) {
  const bool paused = now.at - ticked_at_ > kTickGapMax;
  ticked_at_ = now.at;
  for (auto& [id, peer] : peers_)
    if (paused && !unreachable_.contains(id)) peer.silent_since = now.at;
  std::vector<model::SpeedReport> speeds;
  for (const auto& [id, peer] : peers_)
    if (peer.running && !unreachable_.contains(id) && peer.reply.speed) speeds.push_back(*peer.reply.speed);
  speed_.compare(now.at, speeds);
  judge(now);
  // A leader must learn within a second whether only its own disk has stalled, also in a large cluster.
  const auto early = speed_.comparison_urgent(now.at) ? interval() - kProbeEvery : base::Duration{};
  const auto calm_interval = calm_probe_interval(interval(), std::ssize(peers_));
  const bool calm = calm_interval > interval() && !unfit_since_ && !speed_.wants_comparison(now.at) &&
                    !speed_.comparison_urgent(now.at);
  std::vector<model::ServerId> due;
  for (auto& [id, peer] : peers_) {
    if (peer.probed_at || now.at + early < peer.next_probe) continue;
    // The peer's registration and a pause of this process both move silent_since past its last answer.
    const bool known_fit = peer.answered_at == peer.silent_since && peer.reply.verdict.fit();
    if (calm && known_fit && peer.asked_at > now.at - calm_interval) continue;
    peer.probed_at = now.at;
    peer.next_probe = now.at + interval();
    due.push_back(id);
  }
  return due;
}

void Monitor::probed_by(const Now& now, const model::ServerId& peer) {
  const auto it = peers_.find(peer);
  if (it != peers_.end() && !fresh(now, it->second)) it->second.next_probe = now.at;
}

void Monitor::answered(const Now& now, const model::ServerId& id, const model::HealthReply& reply) {
  const auto it = peers_.find(id);
  if (it == peers_.end()) return;
  Peer& peer = it->second;
  const auto sent = std::exchange(peer.probed_at, std::nullopt);
  if (!sent) return;
  peer.surveyed = true;
  peer.asked_at = sent;
  peer.answered_at = peer.silent_since = now.at;
  if (reply.run != peer.reply.run) runs_.push_back(reply.run);
  if (runs_.size() > kRunsSeenMax) runs_.pop_front();
  peer.reply = reply;
  peer.round_trips.push_back(now.at - *sent);
  if (peer.round_trips.size() > kRoundTripsKept) peer.round_trips.pop_front();
  const auto sample = [&](base::WallMs ms) -> std::optional<Origin> {
    if (ms == 0 || now.at - *sent > kSampleRoundTripMax) return std::nullopt;
    return origin_of({now.at, ms});
  };
  peer.wall = sample(reply.wall_ms);
  peer.cluster = sample(reply.cluster_ms);
  clock_.extend_versions_until(reply.versions_until_ms);
  if (!many_peers()) judge(now);
}

void Monitor::failed(const model::ServerId& id) {
  const auto it = peers_.find(id);
  if (it == peers_.end()) return;
  it->second.probed_at.reset();
  it->second.surveyed = true;
}

void Monitor::judge(const Now& now) {
  if (!servers_known_) return;
  ClusterClock::Evidence evidence{1, {}, {}};
  size_t running = 1;
  unreachable_.clear();
  for (const auto& [id, peer] : peers_) {
    running += peer.running ? 1 : 0;
    if (peer.running && now.at - peer.silent_since > probe_silence_limit(interval(), std::ssize(peers_)))
      unreachable_.insert(id);
    const bool current = fresh(now, peer);
    if (!current || peer.reply.wall_ms != 0) evidence.servers++;
    if (current && peer.wall) evidence.peers.push_back(*peer.wall);
    if (current && peer.cluster) evidence.hearsay = peer.cluster;
  }
  cut_off_ = 2 * unreachable_.size() >= running;
  clock_.update(now, evidence);
  if (verdict(now).fit()) {
    unfit_since_.reset();
  } else if (!unfit_since_) {
    unfit_since_ = now.at;
    for (auto& [id, peer] : peers_) peer.next_probe = now.at;
  }
}

Monitor::Servers Monitor::unfit_peers() const {
  Servers unfit = unreachable_;
  for (const auto& [id, peer] : peers_)
    if (!peer.reply.verdict.fit() || peer.asked_at < unfit_since_) unfit.insert(id);
  return unfit;
}

bool Monitor::has_fit_peer() const {
  const auto unfit = unfit_peers();
  return std::ranges::any_of(peers_, [&](const auto& p) { return p.second.running && !unfit.contains(p.first); });
}

Monitor::Servers Monitor::slow_peers() const {
  Servers slow;
  for (const auto& [id, peer] : peers_)
    if (peer.reply.verdict.slow) slow.insert(id);
  return slow;
}

// A release that does not report its speed counts as fast.
Monitor::Servers Monitor::peers_without_faster_disk(const Now& now) const {
  Servers found;
  if (speed_.disk_fast(now.at)) return found;
  for (const auto& [id, peer] : peers_)
    if (!peer.asked_at || !fresh(now, peer) ||
        (peer.reply.speed && !speed_.disk_outpaced_by(now.at, *peer.reply.speed, *peer.asked_at)))
      found.insert(id);
  return found;
}

model::ServerVerdict Monitor::verdict_of(const model::ServerId& peer) const {
  const auto it = peers_.find(peer);
  return it == peers_.end() ? model::ServerVerdict{} : it->second.reply.verdict;
}

std::optional<base::Duration> Monitor::round_trip(const model::ServerId& peer) const {
  const auto it = peers_.find(peer);
  if (it == peers_.end() || it->second.round_trips.empty()) return std::nullopt;
  return std::ranges::min(it->second.round_trips);
}

bool Monitor::saw_run(uint64_t run) const { return std::ranges::contains(runs_, run); }

bool Monitor::surveyed() const {
  return servers_known_ && std::all_of(peers_.begin(), peers_.end(),
                                       [](const auto& p) { return p.second.surveyed || !p.second.running; });
}

bool Monitor::coordination_outage(const Now& now) const {
  size_t reachable = 1;
  for (const auto& [id, peer] : peers_) {
    if (!fresh(now, peer)) continue;
    if (peer.reply.coordinated) return false;
    reachable++;
  }
  return 2 * reachable > peers_.size() + 1;
}

std::optional<int64_t> Monitor::clock_offset_ms(const Now& now, const model::ServerId& peer) const {
  const auto it = peers_.find(peer);
  if (it == peers_.end() || !fresh(now, it->second) || !it->second.wall) return std::nullopt;
  return *it->second.wall - origin_of(now);
}

std::optional<int64_t> Monitor::median_offset_ms(const Now& now) const {
  std::vector<int64_t> offsets;
  for (const auto& [id, peer] : peers_)
    if (const auto offset = clock_offset_ms(now, id)) offsets.push_back(*offset);
  return median_offset(std::move(offsets));
}

}  // namespace cantle::proto::health
