#include "cmd/partd/quorum/logic/leader/block_sender.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "cmd/partd/quorum/logic/quorum_follower.h"
#include "lib/common/base/check.h"

namespace cantle::proto::quorum {

using base::Duration;
using base::Instant;
using model::Lsn;

namespace {
constexpr Duration kResendInterval = std::chrono::milliseconds(50);
constexpr Duration kReorderEvery = std::chrono::milliseconds(500);
}  // namespace

// Blocks on the previous route stop at a follower that fails, and nothing would resend them to those after it.
void BlockSender::use(Pipeline pipeline, Effects& out) {
  if (std::exchange(pipeline_, pipeline) != pipeline) resend_from(0, out);
}

void BlockSender::send_new(const PlacedBlock& block, Effects& out) {
  kept_.push(block);
  if (peers_.chain().empty()) return;
  reorder();
  for (auto* peer : peers_.chain()) {
    CHECK(peer->joined());
    peer->flight.push_back({block.end, ctx_.now});
    peer->matched = block.end;
  }
  if (pipeline_ == Pipeline::chain) return send_along_chain(block.end.lsn, out);
  size_t urgent = urgent_count();
  for (const auto* peer : peers_.chain()) {
    out.emplace_back(SendBlock{
        peer->hop, {}, ctx_.epoch, peers_.generation(), ctx_.log.commit(), block.end.lsn, urgent > 0 ? 1U : 0U});
    if (urgent > 0) --urgent;
  }
}

void BlockSender::send_along_chain(Lsn last, Effects& out) {
  const auto& chain = peers_.chain();
  std::vector<model::Hop> route;
  route.reserve(chain.size() - 1);
  for (size_t i = 1; i < chain.size(); ++i) route.push_back(chain[i]->hop);
  // A follower assembles one block at a time, so parts must not reach it by two routes at once.
  const auto in_order = [&](const PeerProgress* peer) { return peer->acked.lsn >= reordered_after_; };
  const bool parts = !route.empty() && std::ranges::all_of(chain, in_order);
  out.emplace_back(SendBlock{chain.front()->hop, std::move(route), ctx_.epoch, peers_.generation(), ctx_.log.commit(),
                             last, urgent_count(), parts ? kPipePartBytes : 0});
}

// How many followers from the start of the chain form a majority with the leader. An immediate sync by the others
// would cost a sync per block, and would delay the next block where replicas share a disk.
size_t BlockSender::urgent_count() const {
  const auto& chain = peers_.chain();
  Duration limit = Duration::max();
  for (const auto* peer : chain) limit = std::min(limit, 2 * peer->took);
  limit = std::max<Duration>(limit, kCountedOn);
  size_t n = 0;
  const auto counted = [&](const model::AssignmentId& id) {
    return std::ranges::any_of(chain.begin(), chain.begin() + n, [&](const PeerProgress* peer) {
      return peer->hop.assignment == id && peer->took <= limit;
    });
  };
  while (n < chain.size() && !peers_.is_majority(counted)) ++n;
  return n;
}

// An insertion sort, because precedes() has a margin and so is not a strict weak order. Blocks that overtake others
// after a change wait at the follower, which has room for kEarlyMax of them.
void BlockSender::reorder() {
  if (delays_ == nullptr || ctx_.now < reorder_at_) return;
  reorder_at_ = ctx_.now + kReorderEvery;
  const auto& chain = peers_.chain();
  for (size_t from = 1; from < chain.size(); ++from) {
    const auto& peer = *chain[from];
    for (size_t to = 0; to < from; ++to) {
      const auto& other = *chain[to];
      if (other.flight.size() > kEarlyMax / 2 && delayed(other)) continue;
      if (!peers_.votes(peer) || !delays_->precedes(ctx_.now, peer.hop.server, other.hop.server)) continue;
      reordered_after_ = peer.matched.lsn;
      peers_.move_forward(from, to);
      break;
    }
  }
}

void BlockSender::join(PeerProgress& peer, Effects& out) {
  CHECK(can_join(peer));
  peers_.join(peer);
  for (const auto& block : kept_.blocks()) {
    if (block.first <= peer.matched.lsn) continue;
    out.emplace_back(SendBlock{peer.hop, {}, ctx_.epoch, peer.generation, ctx_.log.commit(), block.end.lsn});
    peer.flight.push_back({block.end, ctx_.now});
    peer.matched = block.end;
  }
}

// A block that the peer reports missing may have been overtaken in a queue. If it was lost, the deadline finds out.
void BlockSender::gap_reported(PeerProgress& peer, Effects& out) {
  if (!delayed(peer)) resend(peer, out);
}

bool BlockSender::delayed(const PeerProgress& peer) const {
  if (delays_ == nullptr) return false;
  const auto congested = [this](const PeerProgress* p) { return delays_->congested(ctx_.now, p->hop.server); };
  return congested(&peer) || (pipeline_ == Pipeline::chain && std::ranges::any_of(peers_.chain(), congested));
}

// Sends the unacknowledged blocks directly.
void BlockSender::resend(PeerProgress& peer, Effects& out) {
  if (ctx_.now < peer.resent + kResendInterval || peer.flight.empty()) return;
  peer.resent = ctx_.now;
  const auto& kept = kept_.blocks();
  if (!peer.joined() || kept.empty() || kept.front().end.lsn > peer.flight.front().end.lsn)
    return take_out(peer, "it is missing blocks", out);
  auto flight = peer.flight.begin();
  for (const auto& block : kept) {
    if (flight == peer.flight.end()) break;
    if (block.end != flight->end) continue;
    flight->sent = ctx_.now;
    ++flight;
    out.emplace_back(SendBlock{peer.hop, {}, ctx_.epoch, peers_.generation(), ctx_.log.commit(), block.end.lsn});
  }
}

void BlockSender::resend_from(size_t position, Effects& out) {
  const auto chain = peers_.chain();  // a copy, because resend() can take followers out
  for (size_t i = position; i < chain.size(); ++i) {
    chain[i]->resent = {};
    resend(*chain[i], out);
  }
}

void BlockSender::dropped_from_chain(size_t position, Effects& out) {
  if (pipeline_ != Pipeline::chain) return;
  const auto chain = peers_.chain();
  for (size_t i = position; i < chain.size(); ++i) chain[i]->resent = {};
  for (auto* peer : chain)
    if (peer->joined()) resend(*peer, out);
}

void BlockSender::take_out(PeerProgress& peer, std::string why, Effects& out) {
  const auto position = static_cast<size_t>(std::ranges::find(peers_.chain(), &peer) - peers_.chain().begin());
  peers_.reopen_later(peer, std::move(why));
  // It may not have forwarded its blocks.
  if (pipeline_ == Pipeline::chain) resend_from(position, out);
}

void BlockSender::take_out_late(Effects& out) {
  const auto is_late = [this](const PeerProgress* p) {
    return p->streaming() && !p->flight.empty() && ctx_.now >= deadline_of(*p);
  };
  for (auto& peer : peers_.all()) {
    if (!is_late(&peer)) continue;
    auto* cause = &peer;
    // In a chain, the first late follower delays those after it, whose deadlines restart.
    if (peer.joined() && pipeline_ == Pipeline::chain) {
      const auto first = std::ranges::find_if(peers_.chain(), is_late);
      CHECK(first != peers_.chain().end());
      cause = *first;
    }
    return take_out(*cause, "it did not acknowledge in time", out);
  }
}

// No deadline is shorter than kHopDeadline, so the exact one is computed only for a block that has waited that long.
Instant BlockSender::deadline_of(const PeerProgress& peer) const {
  CHECK(!peer.flight.empty());
  const Instant now = ctx_.now, sent = peer.flight.front().sent;
  if (now < sent + kHopDeadline) return sent + kHopDeadline;
  Duration allowance{};
  if (delays_ != nullptr && delays_->responsive(now, peer.hop.server)) {
    allowance = delays_->link_allowance(now, peer.hop.server) + delays_->sync_allowance(now, peer.hop.server);
    // The chain may have been reordered, so a block in flight can be queued before any of its members.
    if (pipeline_ == Pipeline::chain && peer.joined())
      for (const auto* other : peers_.chain())
        if (other != &peer) allowance += delays_->link_allowance(now, other->hop.server);
  }
  if (peer.trailing() || !peer.parts.empty()) return sent + kDeadlineMost + allowance;
  const size_t hops = pipeline_ == Pipeline::star ? 1 : std::max<size_t>(1, peers_.chain().size());
  return sent + std::min<Duration>(kHopDeadline * static_cast<int>(hops) + 4 * peer.took, kDeadlineMost) + allowance;
}

Duration BlockSender::commit_allowance(Instant now) const {
  if (delays_ == nullptr || peers_.chain().empty()) return {};
  Duration least = Duration::max();
  for (const auto* peer : peers_.chain()) {
    const auto& server = peer->hop.server;
    const auto queued = delays_->congested(now, server) ? delays_->link_allowance(now, server) : Duration{};
    least = std::min(least, queued + delays_->sync_allowance(now, server));
  }
  return least;
}

size_t BlockSender::bytes_for_joining() const {
  size_t bytes = 0;
  for (const auto& peer : peers_.all()) {
    if (peer.trailing() || (!peer.joined() && peer.source)) return kKeptMax / 2;
    // Keeps the epoch start, which thousands of new leaders would otherwise read from the journal for each follower.
    if (peer.handshaking()) bytes = kKeptForComing;
  }
  return bytes;
}

void BlockSender::forget(Effects& out) {
  const auto& kept = kept_.blocks();
  const auto oldest_is_durable = [&] { return !kept.empty() && kept.front().end.lsn <= ctx_.log.durable().lsn; };
  if (!oldest_is_durable()) return;
  const size_t share = kept_.share(), spare = std::min(share, bytes_for_joining());
  Lsn through;
  while (oldest_is_durable()) {
    const Lsn last = kept.front().end.lsn;
    const auto lagging = std::ranges::find_if(peers_.chain(), [&](const auto* p) { return p->acked.lsn < last; });
    if (lagging != peers_.chain().end()) {
      if (kept_.bytes() <= std::min(kKeptMax, std::max(share, kKeptForJoined))) break;
      take_out(**lagging, "it is too far behind", out);
      continue;
    }
    if (kept_.bytes() <= spare) break;
    through = last;
    kept_.pop();
  }
  if (through.value != 0) out.emplace_back(ForgetBlocks{through});
}

void BlockSender::forget_all(Effects& out) {
  if (!kept_.blocks().empty()) out.emplace_back(ForgetBlocks{kept_.blocks().back().end.lsn});
  kept_.clear();
}

}  // namespace cantle::proto::quorum
