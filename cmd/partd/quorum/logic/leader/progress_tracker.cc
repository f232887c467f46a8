#include "cmd/partd/quorum/logic/leader/progress_tracker.h"

#include <array>

#include "lib/common/base/check.h"

namespace cantle::proto::quorum {

using model::Lsn;

void ProgressTracker::set_voters(model::Voters voters) {
  voters_ = std::move(voters);
  next_voters_.reset();
}

std::vector<model::Hop> ProgressTracker::wanted_peers() const {
  std::vector<model::Hop> hops;
  const auto add = [&](const model::Hop& hop) {
    if (hop.assignment != ctx_.self.assignment && std::ranges::count(hops, hop) == 0) hops.push_back(hop);
  };
  for (const auto& v : voters_) add({v.server, v.assignment});
  for (const auto& v : next_voters_.value_or(model::Voters())) add({v.server, v.assignment});
  for (const auto& hop : replicas_) add(hop);
  return hops;
}

std::optional<size_t> ProgressTracker::arrange(Effects& out) {
  std::vector<model::Hop> order;
  for (const auto* peer : chain_) order.push_back(peer->hop);
  chain_.clear();
  auto former = std::exchange(peers_, {});
  for (const auto& hop : wanted_peers()) {
    if (const auto it = std::ranges::find(former, hop, &PeerProgress::hop); it != former.end()) {
      peers_.push_back(std::move(*it));
    } else {
      peers_.emplace_back().hop = hop;
      open(peers_.back(), out);
    }
  }
  std::optional<size_t> dropped_at;
  for (const auto& hop : order) {
    if (auto* peer = find(hop))
      chain_.push_back(peer);
    else if (!dropped_at)
      dropped_at = chain_.size();
  }
  CHECK(std::ssize(chain_) == std::ranges::count_if(peers_, &PeerProgress::joined));
  return dropped_at;
}

void ProgressTracker::open(PeerProgress& peer, Effects& out) {
  CHECK(peer.closed());
  peer.state = PeerProgress::State::opening;
  peer.generation = ++generation_;
  peer.flight.clear();
  peer.parts.clear();
  peer.reading = peer.cut = peer.relay_done = false;
  peer.source.reset();
  peer.early_ack.reset();
  out.emplace_back(SendOpen{peer.hop, ctx_.epoch, peer.generation, ctx_.log.commit()});
}

void ProgressTracker::join(PeerProgress& peer) {
  CHECK(peer.trailing() && !peer.reading && !peer.source && std::ranges::count(chain_, &peer) == 0);
  peer.state = PeerProgress::State::joined;
  peer.failed_sources.clear();
  chain_.push_back(&peer);
}

void ProgressTracker::reopen_later(PeerProgress& peer, std::string why) {
  const bool was_in_chain = std::erase(chain_, &peer) != 0;
  CHECK(was_in_chain == peer.joined());
  if (const auto source = std::exchange(peer.source, std::nullopt)) peer.failed_sources.push_back(*source);
  peer.state = PeerProgress::State::waiting;
  peer.why = std::move(why);
  peer.flight.clear();
  peer.parts.clear();
  peer.reading = false;
  peer.again = ctx_.now + peer.backoff.next();
}

void ProgressTracker::move_forward(size_t from, size_t to) {
  CHECK(to < from && from < chain_.size());
  std::rotate(chain_.begin() + to, chain_.begin() + from, chain_.begin() + from + 1);
}

bool ProgressTracker::has_majority() const {
  const auto streaming = [this](const model::AssignmentId& id) {
    return std::ranges::any_of(peers_, [&](const PeerProgress& p) { return p.hop.assignment == id && p.streaming(); });
  };
  return is_majority(streaming);
}

Lsn ProgressTracker::durable_on_majority() const {
  Lsn lsn = ctx_.log.durable().lsn;
  lsn = std::min(lsn, agreed(voters_));
  if (next_voters_) lsn = std::min(lsn, agreed(*next_voters_));
  return lsn;
}

Lsn ProgressTracker::agreed(const model::Voters& voters) const {
  std::array<Lsn, 8> few;
  std::vector<Lsn> many(voters.size() > few.size() ? voters.size() : 0);
  const std::span have(many.empty() ? few.data() : many.data(), voters.size());
  std::ranges::transform(voters, have.begin(), [&](const model::Voter& v) {
    if (v.assignment == ctx_.self.assignment) return ctx_.log.end().lsn;
    for (const auto& peer : peers_)
      if (peer.hop.assignment == v.assignment && peer.hop.server == v.server) return peer.acked.lsn;
    return Lsn{};
  });
  Lsn best;
  for (const auto lsn : have) {
    const auto count = std::ranges::count_if(have, [&](Lsn other) { return other >= lsn; });
    if (static_cast<size_t>(count) >= model::majority(have.size())) best = std::max(best, lsn);
  }
  return best;
}

std::vector<model::ServerId> ProgressTracker::holders(Lsn lsn) const {
  std::vector<model::ServerId> out;
  for (const auto& v : voters_) {
    const auto* peer = find({v.server, v.assignment});
    const auto has = v.assignment == ctx_.self.assignment ? ctx_.log.durable().lsn
                     : peer == nullptr                    ? Lsn{}
                                                          : peer->acked.lsn;
    if (has >= lsn) out.push_back(v.server);
  }
  return out;
}

bool ProgressTracker::is_spare_voter(const PeerProgress& peer) const {
  if (next_voters_ || !votes(peer)) return false;
  return model::majority_of(voters_, [&](const model::Voter& v) { return has_joined(v.server); });
}

bool ProgressTracker::has_joined(const model::ServerId& server) const {
  return server == ctx_.self.server || std::any_of(peers_.begin(), peers_.end(), [&](const PeerProgress& p) {
           return p.hop.server == server && p.joined();
         });
}

bool ProgressTracker::caught_up(const model::Hop& replica) const {
  const auto* peer = find(replica);
  return peer != nullptr && peer->joined() && peer->acked.lsn >= ctx_.log.commit();
}

void ProgressTracker::footprint(base::Footprint& f) const {
  for (const auto& peer : peers_) {
    f.add_members(peer.hop, peer.parts);
    f.add_tail(peer.flight);
  }
  f.add(voters_.data(), voters_.size());
  f.add_bytes(chain_.data(), sizeof(void*));
}

}  // namespace cantle::proto::quorum
