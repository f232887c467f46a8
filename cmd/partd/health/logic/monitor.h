// Monitor: computes this server's verdict (lib/common/model/verdict.h) from its disk, its memory and probes of its
// peers.
//
// Use
//   monitor.set_servers(now, members, running);     // from the coordination service
//   for (auto& peer : monitor.tick(now)) probe(peer);
//   monitor.answered(now, peer, reply);             // or failed(); exactly one for each probe
//   monitor.verdict(now);
//
// Invariants
//   * At most one probe of each peer is outstanding.
//   * Time during which this process did not run is never counted as a peer's silence.
//   * An unfit server counts a peer as fit only by a probe that it sent while unfit. Leadership therefore never passes
//     in a circle between servers that become unfit together, after which none of them could be elected for a while.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "cmd/partd/health/logic/cluster_clock.h"
#include "cmd/partd/health/logic/speed.h"
#include "lib/control/model/health_messages.h"

namespace cantle::proto::health {

constexpr base::Duration kProbeEvery = std::chrono::milliseconds(250);
constexpr base::Duration kProbeEveryPerPeer = std::chrono::milliseconds(10);  // bounds the rate in large clusters
constexpr base::Duration kProbeTimeout = std::chrono::seconds(3);
constexpr int kSilentProbes = 6;  // intervals without an answer, after which a peer is unreachable

class Monitor {
 public:
  using Servers = std::set<model::ServerId>;

  // Neither set contains this server. `members`: all that are not marked dead. `running`: those that are registered.
  void set_servers(const Now& now, const Servers& members, const Servers& running);
  void set_disk_full(bool full) { disk_full_ = full; }
  void set_memory_short(bool on) { memory_short_ = on; }
  void saw_version(const Now& now, base::WallMs version_ms) { clock_.saw_version(now, version_ms); }
  void saw_published_version(base::Instant at, base::WallMs ms) { clock_.saw_published_version(at, ms); }
  // Returns the peers to probe now.
  std::vector<model::ServerId> tick(const Now& now);
  // A peer that has just started is probed at the next tick.
  void probed_by(const Now& now, const model::ServerId& peer);
  // `reply.wall_ms` is 0 if the peer's release cannot report its clock; it then does not count towards the majority.
  void answered(const Now& now, const model::ServerId& peer, const model::HealthReply& reply);
  void failed(const model::ServerId& peer);

  Speed& speed() { return speed_; }
  const Speed& speed() const { return speed_; }
  const ClusterClock& clock() const { return clock_; }
  model::ServerVerdict verdict(const Now& now) const {
    return {clock_.state(now), disk_full_, cut_off_, speed_.slow(), memory_short_};
  }
  // Running peers that do not answer.
  const Servers& unreachable() const { return unreachable_; }
  // Peers that are unreachable or not known to be fit.
  Servers unfit_peers() const;
  bool has_fit_peer() const;
  Servers slow_peers() const;
  // Peers that have not shown a much faster disk than this server's. Empty while this server's syncs are fast.
  Servers peers_without_faster_disk(const Now& now) const;
  // The last verdict that the peer has reported.
  model::ServerVerdict verdict_of(const model::ServerId& peer) const;
  // The shortest of the recent round trips to the peer: its distance, without queueing. Empty until it has answered.
  std::optional<base::Duration> round_trip(const model::ServerId& peer) const;
  // The process with this ID has answered a probe.
  bool saw_run(uint64_t run) const;
  // There are too many peers to recompute the verdict at each message, so only tick() does.
  bool many_peers() const;
  // Every running peer has been probed at least once.
  bool surveyed() const;
  // A majority of the cluster is reachable and none of it can reach the coordination service, so no map can change.
  bool coordination_outage(const Now& now) const;
  // The peer's wall clock minus this server's.
  std::optional<int64_t> clock_offset_ms(const Now& now, const model::ServerId& peer) const;
  std::optional<int64_t> median_offset_ms(const Now& now) const;

 private:
  struct Peer {
    bool running = false, surveyed = false;
    std::optional<base::Instant> probed_at;  // of the outstanding probe
    base::Instant next_probe, silent_since;
    std::optional<base::Instant> asked_at, answered_at;  // of `reply`
    model::HealthReply reply;
    std::optional<Origin> wall, cluster;
    std::deque<base::Duration> round_trips;  // oldest first
  };

  base::Duration interval() const;
  bool fresh(const Now& now, const Peer& peer) const;
  void judge(const Now& now);

  ClusterClock clock_;
  Speed speed_;
  std::map<model::ServerId, Peer> peers_;
  Servers unreachable_;
  std::deque<uint64_t> runs_;  // oldest first
  base::Instant ticked_at_;
  std::optional<base::Instant> unfit_since_ = base::Instant{};
  bool servers_known_ = false, disk_full_ = false, cut_off_ = false, memory_short_ = false;
};

}  // namespace cantle::proto::health
