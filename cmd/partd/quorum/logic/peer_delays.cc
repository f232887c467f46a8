#include "cmd/partd/quorum/logic/peer_delays.h"

#include <algorithm>

#include "lib/common/base/transfer.h"

namespace cantle::proto {

namespace {
constexpr base::Duration kPeerSilentAfter = std::chrono::milliseconds(400);  // a heartbeat and a TCP retransmission
constexpr base::Duration kDelayKeptMin = std::chrono::seconds(1);
// A block waits in several queues in turn. By the time a wait is forgotten, the allowance for the later ones covers it.
constexpr int kDelayKeptFactor = 4;
constexpr base::Duration kNearerBy = std::chrono::milliseconds(3);
}  // namespace

// The allowance is twice the peak, so the peak stays while delays are within half of it.
void PeerDelays::Peak::add(base::Instant now, base::Duration delay) {
  const auto current = at(now);
  if (2 * delay < current) {
    if (until - now > kDelayKeptMin / 2) return;
    value = delay;
  } else {
    value = std::max(current, delay);
  }
  until = now + std::max(kDelayKeptMin, kDelayKeptFactor * value);
}

const PeerDelays::Peer& PeerDelays::of(const model::ServerId& server) const {
  static const Peer unknown;
  const auto it = peers_.find(server);
  return it == peers_.end() ? unknown : it->second;
}

void PeerDelays::link_delayed(base::Instant now, const model::ServerId& to, base::Duration delay) {
  peers_[to].link.add(now, delay);
}

void PeerDelays::sync_delayed(base::Instant now, const model::ServerId& server, base::Duration delay) {
  peers_[server].sync.add(now, std::min(delay, base::kStallTimeout / 2));
}

base::Duration PeerDelays::round_trip(const model::ServerId& server) const { return of(server).known_round_trip(); }

bool PeerDelays::responsive(base::Instant now, const model::ServerId& server) const {
  return of(server).responsive(now);
}

bool PeerDelays::Peer::responsive(base::Instant now) const {
  return heard && now - *heard < kPeerSilentAfter + 2 * known_round_trip();
}

bool PeerDelays::congested(base::Instant now, const model::ServerId& to) const {
  const auto& peer = of(to);
  return peer.link.at(now) > peer.known_round_trip() / 2;
}

base::Duration PeerDelays::link_allowance(base::Instant now, const model::ServerId& to) const {
  const auto& peer = of(to);
  return peer.responsive(now) ? 2 * (peer.link.at(now) + peer.known_round_trip()) : base::Duration{};
}

// A block may wait for the sync in progress, and then for its own.
base::Duration PeerDelays::sync_allowance(base::Instant now, const model::ServerId& server) const {
  const auto& peer = of(server);
  return peer.responsive(now) ? 2 * peer.sync.at(now) : base::Duration{};
}

bool PeerDelays::precedes(base::Instant now, const model::ServerId& a, const model::ServerId& b) const {
  // Otherwise each partition would wait for a lost host at the head of its chain.
  if (responsive(now, a) != responsive(now, b)) return responsive(now, a);
  if (slow(a) != slow(b)) return slow(b);
  const auto near = of(a).round_trip, far = of(b).round_trip;
  if (!near || !far || *far <= *near * 3 / 2 + kNearerBy) return false;
  // Queues inflate round trips. If both links are full, swapping would only move the queue.
  return !congested(now, a) || !congested(now, b);
}

}  // namespace cantle::proto
