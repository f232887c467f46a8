#include "cmd/partd/quorum/logic/quorum_leader.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::quorum {

using base::Code;
using base::Instant;

namespace {
constexpr base::Duration kExpireEvery = std::chrono::milliseconds(20);
}  // namespace

Leader::Leader(model::Hop self, model::Epoch epoch, model::Voters voters, Log& log, Pipeline pipeline,
               KeptRoom* room)
    : ctx_{std::move(self), epoch, log},
      log_(log),
      peers_(ctx_, std::move(voters)),
      sender_(ctx_, peers_, pipeline, room),
      sync_(ctx_, peers_, sender_, committer_, writes_, room != nullptr ? &room->catch_up : nullptr) {}

void Leader::begin(Instant now, Effects& out) {
  ctx_.now = now;
  begun_ = true;
  writes_.build_marker(model::BlockKind::epoch_start, {}, out);
  arrange_peers(out);
}

// --- requests ------------------------------------------------------------------------------------

void Leader::throttle(bool on) {
  if (std::exchange(throttled_, on) && !on) waiting_.wake();
}

bool Leader::takes_writes() const {
  if (throttled_) return false;
  return serving() && !stopped_ && !parked() && log_.commit() >= uncut_ && has_majority() && writes_.has_room();
}

std::optional<WriteSlot> Leader::admit(Instant now, RequestId request, size_t bytes, Instant deadline, Effects& out) {
  ctx_.now = now;
  const WaitingWrite w{request, bytes, deadline};
  if (takes_writes() && waiting_.empty()) return writes_.slot_for(w, out);
  waiting_.push(w, out);
  return std::nullopt;
}

std::optional<WriteSlot> Leader::admit_waiting(Instant now, Effects& out) {
  ctx_.now = now;
  const bool full = waiting_.popped() && writes_.batch_fills_room();
  if (waiting_.awake() && !waiting_.empty() && !full && takes_writes()) return writes_.slot_for(waiting_.pop(), out);
  if (waiting_.popped()) writes_.close_batch(out);
  waiting_.end_drain();
  return std::nullopt;
}

void Leader::flush(Instant now, uint32_t min_records, Effects& out) {
  ctx_.now = now;
  min_records_ = min_records;
  close_batch_if_due(out);
}

// A block is committed only once it is durable here, and the disk takes one after the other: so what comes while it is
// busy goes into one block, which costs each server less than many do, and is durable no later.
bool Leader::holds(const Gathered& batch) const {
  if (batch.bytes >= kHoldBytes || ctx_.now >= batch.since + kHoldMost) return false;
  if (log_.durable() != log_.end()) return true;
  // On average, half of the round trip remains. A longer wait than kHoldMost would only add latency.
  return batch.records < min_records_ && writes_.has_blocks() && !peers_.chain().empty() &&
         peers_.chain().front()->took < 2 * kHoldMost;
}

void Leader::close_batch_if_due(Effects& out) {
  if (const auto& batch = writes_.batch(); batch && !holds(*batch)) writes_.close_batch(out);
}

void Leader::built(Instant now, BatchId id, const base::Result<Placed>& placed, Effects& out) {
  ctx_.now = now;
  Gathered batch = writes_.take_built(id);
  const bool starts_epoch = batch.kind == model::BlockKind::epoch_start;
  if (cutting_ == id) {
    cutting_.reset();
    waiting_.wake();
  }
  if (!placed) {
    if (stopped_) return;
    for (const auto& r : batch.requests) out.emplace_back(Reply{r.id, base::fail(placed.error())});
    if (starts_epoch) out.emplace_back(CannotLead{placed.error().text});
    return;
  }
  CHECK(placed->first == batch.first);
  std::optional<model::CutMark> mark;
  if (model::is_cut_mark(batch.kind)) mark = {placed->end, batch.attempt, batch.kind == model::BlockKind::cut};
  log_.append(placed->first, placed->end, mark);
  if (stopped_) return;  // its requests have their answers
  if (batch.kind == model::BlockKind::uncut) uncut_ = placed->end.lsn;
  if (starts_epoch) committer_.epoch_started(placed->first);
  if (!writes_.has_requests() && waiting_.empty()) expire_at_ = now + kExpireEvery;  // most writes then need no tick
  sync_.block_written(batch.bytes, placed->bytes);
  writes_.appended(std::move(batch), placed->end.lsn);
  sender_.send_new(*placed, out);
  if (!peers_.chain().empty()) committer_.block_sent();
  sender_.forget(out);
}

void Leader::next(Instant now, Effects& out) {
  if (accept(now)) close_batch_if_due(out);
}

void Leader::durable(Instant now, Effects& out) {
  if (!accept(now)) return;
  committer_.advance(out);
  sync_.continue_all(out);
  sender_.forget(out);
}

// --- the cut of a split or a merge ---------------------------------------------------------------

void Leader::cut(Instant now, model::BlockKind kind, const model::AttemptId& attempt, Effects& out) {
  ctx_.now = now;
  CHECK(serving() && !stopped_ && !cutting_);
  cutting_ = writes_.build_marker(kind, attempt, out);
}

bool Leader::parked() const {
  if (cutting_) return true;
  const auto cut = log_.open_cut();
  return cut.has_value();
}

// --- followers -----------------------------------------------------------------------------------

void Leader::feed(Instant now, std::vector<model::Hop> replicas, Effects& out) {
  peers_.set_replicas(std::move(replicas));
  if (accept(now) && begun_) arrange_peers(out);
}

void Leader::reform(Instant now, model::Voters next, Effects& out) {
  peers_.propose_voters(std::move(next));
  if (accept(now)) arrange_peers(out);
}

void Leader::vote(Instant now, model::Voters voters, Effects& out) {
  peers_.set_voters(std::move(voters));
  if (!accept(now)) return;
  arrange_peers(out);
  committer_.advance(out);
  if (!waiting_.empty()) waiting_.wake();  // a majority may be there now
}

void Leader::arrange_peers(Effects& out) {
  if (const auto position = peers_.arrange(out)) sender_.dropped_from_chain(*position, out);
}

void Leader::use(Instant now, Pipeline pipeline, Effects& out) {
  if (accept(now)) sender_.use(pipeline, out);
}

void Leader::opened(Instant now, const model::Hop& peer, uint64_t generation,
                    const base::Result<model::PipeOpenReply>& reply, Effects& out) {
  if (accept(now)) sync_.opened(peer, generation, reply, out);
}

void Leader::point_found(Instant now, const model::Hop& peer, uint64_t generation,
                         const base::Result<model::LogPoint>& point, Effects& out) {
  if (accept(now)) sync_.point_found(peer, generation, point, out);
}

void Leader::old_sent(Instant now, const model::Hop& peer, uint64_t generation,
                      const base::Result<std::vector<model::LogPoint>>& sent, Effects& out) {
  if (accept(now)) sync_.old_sent(peer, generation, sent, out);
}

void Leader::acked(Instant now, const model::PipeAck& ack, Effects& out) {
  if (accept(now)) sync_.acked(ack, out);
}

void Leader::link_lost(Instant now, const model::ServerId& server, Effects& out) {
  if (accept(now)) sync_.link_lost(server, out);
}

std::vector<Leader::PeerStatus> Leader::peers() const {
  std::vector<PeerStatus> out;
  out.reserve(peers_.all().size());
  for (const auto& p : peers_.all()) out.push_back({p.hop, p.state, p.acked, p.why, peers_.votes(p)});
  return out;
}

// --- time ----------------------------------------------------------------------------------------

void Leader::expire(Effects& out) {
  if (ctx_.now < expire_at_) return;
  expire_at_ = ctx_.now + kExpireEvery;
  if (!waiting_.has_expired(ctx_.now) && !writes_.has_expired()) return;
  auto none = no_quorum_error(!has_majority() ? "a majority of the replicas is unreachable"
                              : parked()      ? "the partition is being split or merged"
                                              : "the leader is not serving yet");
  if (throttled_ && has_majority()) {
    none.code = Code::overloaded;
    none.text = "timed out waiting for the server's disk to catch up; lower the write rate or raise the timeout";
  }
  waiting_.expire(ctx_.now, none, out);
  writes_.expire(out);
}

void Leader::tick(Instant now, Effects& out) {
  if (!accept(now)) return;
  close_batch_if_due(out);
  expire(out);
  sync_.reopen_due(out);
  sender_.take_out_late(out);
  sync_.continue_all(out);
  committer_.send_notices(out);
  sender_.forget(out);
}

Instant Leader::next_tick() const {
  const Instant now = ctx_.now;
  if (waiting_.awake()) return now;
  // What has a time is below; a stream from the journal is looked at anyway, and thousands of idle leaders hardly at
  // all.
  Instant next = now + kLevelTick;
  if (const auto& batch = writes_.batch()) next = std::min(next, batch->since + kHoldMost);
  if (!waiting_.empty() || writes_.has_requests()) next = std::min(next, std::max(expire_at_, now));
  for (const auto& peer : peers_.all()) {
    if (peer.closed()) next = std::min(next, peer.again);
    if (peer.trailing()) next = std::min(next, now + kTrailingTick);
    if (peer.trailing() && peer.paced_until > now) next = std::min(next, peer.paced_until);
    if (!peer.flight.empty()) next = std::min(next, sender_.deadline_of(peer));
    if (committer_.lacks_notice(peer)) next = std::min(next, committer_.notice_due(peer));
  }
  return next;
}

void Leader::footprint(base::Footprint& f) const {
  f.add(this);
  peers_.footprint(f);
  sender_.footprint(f);
  writes_.footprint(f);
}

std::string_view Leader::word(PeerState state) {
  switch (state) {
    case PeerState::waiting: return "waiting";
    case PeerState::opening: return "opening";
    case PeerState::finding: return "finding";
    case PeerState::cutting: return "cutting";
    case PeerState::trailing: return "trailing";
    case PeerState::joined: return "joined";
    case PeerState::outside: return "outside";
    case PeerState::faulted: return "faulted";
  }
  return "unknown";
}

void Leader::stop(const base::Error& why, Effects& out) {
  if (stopped_) return;
  stopped_ = true;
  writes_.fail_all(why, out);
  waiting_.fail_all(why, out);
  sender_.forget_all(out);
}

}  // namespace cantle::proto::quorum
