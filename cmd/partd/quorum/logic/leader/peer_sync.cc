#include "cmd/partd/quorum/logic/leader/peer_sync.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::quorum {

using base::Code;
using model::LogPoint;
using model::Lsn;

namespace {
constexpr Lsn kShortLog{16};  // cheaper to send than a snapshot
constexpr base::Duration kIndexPollEvery = std::chrono::milliseconds(20);

// The log does not go back far enough, or is damaged there (R16).
bool is_log_lost(const base::Error& e) { return e.code == Code::not_found || e.code == Code::corrupt; }
}  // namespace

void PeerSync::opened(const model::Hop& hop, uint64_t generation, const base::Result<model::PipeOpenReply>& reply,
                      Effects& out) {
  PeerProgress* peer = peers_.find(hop);
  if (peer == nullptr || peer->generation != generation) return;
  if (peer->state != PeerProgress::State::opening && peer->state != PeerProgress::State::cutting) return;
  if (!reply) return peers_.reopen_later(*peer, reply.error().text);
  if (reply->refused.value != 0) {
    out.emplace_back(MetPromise{reply->refused});
    return peers_.reopen_later(*peer, "it promised epoch " + std::to_string(reply->refused.value));
  }
  if (reply->faulted) {
    peer->why = "it has faulted and needs an operator";
    peer->state = PeerProgress::State::faulted;
    peer->again = ctx_.now + kOutsideAgain;  // the operator may rebuild it
    return;
  }
  peer->end = reply->end;
  peer->commit = reply->commit;
  if (hop.assignment == by_snapshot_ && peer->end.lsn.value == 0 && ctx_.log.commit() > kShortLog) {
    peer->why = "it is a new replica";  // expected, so require_snapshot() logs no warning
    return require_snapshot(*peer, peer->why, out);
  }
  if (!comparable(ctx_.log.epochs(), reply->epochs))
    return require_snapshot(*peer, "it has missed too many elections", out);
  const Lsn common = last_common(ctx_.log.end(), ctx_.log.epochs(), reply->end, reply->epochs);
  if (common.value == 0) {
    point_found(hop, generation, LogPoint{}, out);
    return;
  }
  compare_at(*peer, common, out);
}

void PeerSync::compare_at(PeerProgress& peer, Lsn lsn, Effects& out) {
  peer.state = PeerProgress::State::finding;
  if (const auto ours = ctx_.log.recent(lsn))
    point_found(peer.hop, peer.generation, *ours, out);
  else
    out.emplace_back(FindPoint{peer.hop, ctx_.epoch, peer.generation, lsn});
}

void PeerSync::point_found(const model::Hop& hop, uint64_t generation, const base::Result<LogPoint>& point,
                           Effects& out) {
  PeerProgress* peer = peers_.find(hop);
  if (peer == nullptr || peer->generation != generation) return;
  if (!peer->handshaking()) return;
  if (!point) {
    if (!is_log_lost(point.error())) return peers_.reopen_later(*peer, point.error().text);
    return require_snapshot(*peer, point.error().text, out);
  }
  if (peer->end == *point) return start_sending(*peer, *point, out);
  if (peer->end.lsn == point->lsn) {
    // Only one leader appends in an epoch, so no tolerated fault explains this.
    peer->source.reset();
    peer->state = PeerProgress::State::faulted;
    peer->again = ctx_.now + kOutsideAgain;
    const auto why =
        "its block at LSN " + std::to_string(point->lsn.value) + " has a different checksum from the leader's";
    if (std::exchange(peer->why, why) != why) out.emplace_back(Faulted{peer->hop.server.name + ": " + peer->why});
    return;
  }
  if (std::exchange(peer->cut, true))
    return peers_.reopen_later(*peer, "its log was not truncated at the requested position");
  peer->state = PeerProgress::State::cutting;
  out.emplace_back(SendCut{peer->hop, ctx_.epoch, peer->generation, peer->end, *point});
}

// The follower is told after every open.
void PeerSync::require_snapshot(PeerProgress& peer, const std::string& why, Effects& out) {
  CHECK(!peer.joined());
  if (peer.why != why)
    out.emplace_back(Say{base::Level::warn, "outside the session", peer.hop.server.name + " needs a snapshot: " + why});
  peer.state = PeerProgress::State::outside;
  peer.why = why;
  peer.again = ctx_.now + kOutsideAgain;
  peer.source.reset();
  peer.flight.clear();
  peer.parts.clear();
  out.emplace_back(SendOutside{peer.hop, ctx_.epoch, sources_for(peer)});
}

void PeerSync::start_sending(PeerProgress& peer, const LogPoint& from, Effects& out) {
  CHECK(peer.handshaking() && peer.flight.empty() && !peer.reading);
  peer.state = PeerProgress::State::trailing;
  peer.why.clear();
  peer.backoff.reset();
  peer.matched = peer.acked = from;
  peer.source.reset();
  peer.part_records = 0;
  peer.again = ctx_.now;
  committer_.stream_started(peer, out);
  catch_up(peer, out);
}

// The joined followers. Assignment IDs are random, so the rotation spreads a server's partitions over them.
std::vector<model::Hop> PeerSync::sources_for(const PeerProgress& peer) const {
  std::vector<model::Hop> sources;
  for (const auto& other : peers_.all())
    if (other.joined() && other.acked.lsn.value != 0) sources.push_back(other.hop);
  if (!sources.empty())
    std::rotate(sources.begin(), sources.begin() + peer.hop.assignment.hash() % sources.size(), sources.end());
  return sources;
}

// Nothing: the leader sends the next part. A relay is used only while at least one more part is committed.
std::optional<model::Hop> PeerSync::choose_source(PeerProgress& peer) const {
  if (peer.part_records == 0 || peer.relay_done) return std::nullopt;
  if (sender_.can_join(peer) || ctx_.log.commit().value < peer.matched.lsn.value + peer.part_records) {
    peer.relay_done = peer.source.has_value();
    return std::nullopt;
  }
  auto sources = sources_for(peer);
  std::erase_if(sources, [&](const model::Hop& hop) {
    return peers_.find(hop)->acked.lsn <= peer.matched.lsn || std::ranges::count(peer.failed_sources, hop) != 0;
  });
  if (sources.empty()) return std::nullopt;
  return peer.source && std::ranges::count(sources, *peer.source) != 0 ? *peer.source : sources.front();
}

void PeerSync::catch_up(PeerProgress& peer, Effects& out) {
  if (!peer.trailing() || peer.reading) return;
  if (const auto source = choose_source(peer); source != peer.source) {
    if (!peer.flight.empty()) return;  // blocks from two senders could overtake each other
    if (peer.source) {
      peer.end = peer.matched;
      return compare_at(peer, peer.end.lsn, out);
    }
    peer.source = source;
    if (source)
      out.emplace_back(
          Say{base::Level::info, "catch-up", peer.hop.server.name + " receives the log from " + source->server.name});
  }
  if (sender_.can_join(peer)) return sender_.join(peer, out);
  send_part(peer, out);
}

void PeerSync::send_part(PeerProgress& peer, Effects& out) {
  const Lsn next = peer.matched.lsn.next();
  if (peer.parts.size() >= kOldParts || next > ctx_.log.durable().lsn || ctx_.now < peer.again) return;
  // Waits for the index of a voter that no commit needs; see index_lag.h. A commit notice makes it report again.
  const Lsn committed = std::min(peer.acked.lsn, ctx_.log.commit());
  if (peer.part_records != 0 && peer.commit.value != 0 && peer.commit < committed && peers_.is_spare_voter(peer)) {
    if (!peer.flight.empty() || ctx_.now < peer.paced_until) return;
    peer.paced_until = ctx_.now + kIndexPollEvery;
    out.emplace_back(SendCommit{peer.hop, ctx_.epoch, peer.generation, committed, peer.acked});
    return;
  }
  // Clients that wait for slow writes send no new ones, which must not end the pacing.
  if (writes_.has_blocks()) pacer_.wrote(ctx_.now, 0);
  // New replicas do not vote yet, and are limited by the table's move_rate instead.
  const bool paced = peers_.is_spare_voter(peer) && !pacer_.exempt(ctx_.now, kOldBytes);
  if (paced && ctx_.now < peer.paced_until) return;
  if (paced) peer.paced_until = ctx_.now + CatchUpPacer::kInterval;
  peer.reading = true;
  SendOld part{peer.hop,          ctx_.epoch, peer.generation,
               ctx_.log.commit(), next,       paced ? CatchUpPacer::kPartBytes : kOldBytes};
  part.unchecked = peer.part_records != 0;
  part.source = peer.source;
  if (peer.source) {
    const auto* source = peers_.find(*peer.source);
    CHECK(source != nullptr && source->joined());
    part.through = std::min(ctx_.log.commit(), source->acked.lsn);
  }
  out.emplace_back(std::move(part));
}

void PeerSync::old_sent(const model::Hop& hop, uint64_t generation, const base::Result<std::vector<LogPoint>>& sent,
                        Effects& out) {
  PeerProgress* peer = peers_.find(hop);
  if (peer == nullptr || peer->generation != generation || !peer->reading) return;
  CHECK(peer->trailing());
  peer->reading = false;
  if (const auto& source = peer->source) {
    if (!sent) return peers_.reopen_later(*peer, "relay by " + source->server.name + ": " + sent.error().text);
    if (sent->empty() || sent->back().lsn <= peer->matched.lsn || sent->back().lsn > ctx_.log.commit())
      return peers_.reopen_later(*peer, source->server.name + " did not relay the requested blocks");
  }
  if (!sent && is_log_lost(sent.error())) return require_snapshot(*peer, sent.error().text, out);
  if (!sent) return peers_.reopen_later(*peer, sent.error().text);
  for (const auto& end : *sent) peer->flight.push_back({end, ctx_.now});
  if (sent->empty()) {
    peer->again = ctx_.now + kReopenFirst;
  } else {
    peer->part_records = sent->back().lsn.value - peer->matched.lsn.value;
    peer->parts.push_back((peer->matched = sent->back()).lsn);
  }
  if (const auto ack = std::exchange(peer->early_ack, std::nullopt)) acked(*ack, out);
  catch_up(*peer, out);
}

void PeerSync::acked(const model::PipeAck& ack, Effects& out) {
  PeerProgress* peer = peers_.find({ack.envelope.from, ack.envelope.from_assignment});
  if (peer == nullptr || ack.epoch != ctx_.epoch) return;
  if (ack.refused.value != 0) {
    out.emplace_back(MetPromise{ack.refused});
    if (peer->streaming()) sender_.take_out(*peer, "it promised epoch " + std::to_string(ack.refused.value), out);
    return;
  }
  // Generation 0 means that its snapshot is installed.
  if (peer->state == PeerProgress::State::outside && ack.generation == 0) return peers_.open(*peer, out);
  if (!peer->streaming()) return;
  if (ack.generation < peer->generation) return;
  if (!ack.error.empty()) {
    peer->source.reset();  // the receiver's problem, or one block, which the leader then sends itself
    return sender_.take_out(*peer, ack.error, out);
  }
  if (peer->source && peer->reading && ack.durable.lsn > peer->matched.lsn) {
    if (!peer->early_ack || ack.durable.lsn >= peer->early_ack->durable.lsn) peer->early_ack = ack;
    return;
  }
  peer->commit = std::max(peer->commit, ack.commit);
  // Only a block that was sent, with its checksum.
  const auto it =
      std::find_if(peer->flight.begin(), peer->flight.end(), [&](const auto& f) { return f.end == ack.durable; });
  if (it != peer->flight.end()) {
    const auto took = ctx_.now - it->sent;
    peer->took = (peer->took * 7 + took) / 8;
    if (rate_ != nullptr && !peers_.chain().empty() && peer == peers_.chain().front())
      rate_->replicated(ctx_.now, took);
    peer->acked = ack.durable;
    peer->flight.erase(peer->flight.begin(), it + 1);
    while (!peer->parts.empty() && peer->parts.front() <= ack.durable.lsn) peer->parts.pop_front();
    committer_.advance(out);
    catch_up(*peer, out);
    sender_.forget(out);
  } else if (ack.durable.lsn > peer->acked.lsn) {
    return sender_.take_out(*peer, "it acknowledged a block that it was not sent", out);
  }
  if (ack.gap) sender_.gap_reported(*peer, out);
}

void PeerSync::link_lost(const model::ServerId& server, Effects& out) {
  for (auto& peer : peers_.all())
    if (peer.hop.server == server && peer.streaming()) {
      peer.source.reset();
      sender_.take_out(peer, "the connection was lost", out);
    }
}

void PeerSync::block_written(size_t record_bytes, size_t block_bytes) {
  if (record_bytes != 0) pacer_.wrote(ctx_.now, record_bytes);
  if (rate_ != nullptr && committer_.serving() && !peers_.chain().empty()) rate_->wrote(ctx_.now, block_bytes);
}

void PeerSync::reopen_due(Effects& out) {
  for (auto& peer : peers_.all())
    if (peer.closed() && ctx_.now >= peer.again) peers_.open(peer, out);
}

void PeerSync::continue_all(Effects& out) {
  for (auto& peer : peers_.all())
    if (peer.trailing()) catch_up(peer, out);
}

uint64_t PeerSync::rate_limit(base::Instant now, const model::Hop& replica) const {
  const auto* peer = peers_.find(replica);
  return rate_ != nullptr && peer != nullptr && peers_.is_spare_voter(*peer) ? rate_->limit(now) : 0;
}

}  // namespace cantle::proto::quorum
