#include "cmd/replpush/logic/end_notifier.h"

#include <utility>

namespace cantle::proto::mover {

EndNotifier::EndNotifier(Shared& shared, const Target& target, StreamPosition& position,
                         const SnapshotPolicy& snapshots, StreamChannel& channel)
    : shared_(shared), target_(target), position_(position), snapshots_(snapshots), channel_(channel) {
  renew_goal();
}

void EndNotifier::renew_goal() {
  shared_.without_goal.insert(target_.id);
  goal_.reset();
  measure_ = shared_.measure;
  txnseq_ = shared_.txnseq(target_.table, txnseq_);
}

void EndNotifier::map_changed() {
  renew_goal();
  if (ack_ && (!ack_->caught_up || target_.retiring)) forget_ack();
}

void EndNotifier::observe_end(model::Lsn end, bool new_log) {
  if (new_log) goal_.reset();
  if (!goal_ && shared_.measured >= measure_) goal_ = end;
}

base::Instant EndNotifier::due(base::Instant now) const {
  if (target_.joined) return kNever;  // a predecessor's log is only part of this server's data
  if (!goal_ || in_flight() || snapshots_.pending()) return kNever;
  if (!position_.reached(*goal_)) return kNever;
  const bool filling = target_.state == model::AssignmentState::initializing;
  if (filling && target_.catching_up) return kNever;  // the source may lack records that the target needs
  if (ack_ && ack_->caught_up && !target_.retiring) return kNever;
  if (!acknowledged()) return now;
  const auto peer = shared_.peers.find(target_.server);
  const bool may_wait = filling || (peer != shared_.peers.end() && now - peer->second.since < kMayWait);
  if (position_.lsn() > ack_->through) return ack_->at + (may_wait ? kEndQuick : kEndSlow);
  return filling ? ack_->at + kEndQuick * 8 : kNever;  // the target may have forgotten the last one
}

void EndNotifier::send_if_due(base::Instant now, Effects& out) {
  if (now < due(now)) return;
  request_ = Request{channel_.start_request(now), position_.repair(), position_.lsn(), txnseq_};
  model::BulkEnd m;
  m.envelope = envelope_to(shared_, target_, txnseq_);
  m.through = position_.mark().at;
  m.healed = request_->repair;
  out.emplace_back(SendEnd{target_.id, request_->ticket, target_.server, std::move(m)});
}

ReplyOutcome EndNotifier::on(const EndTold& in) {
  if (!request_ || in.ticket != request_->ticket) return std::nullopt;
  channel_.answered(in.now);
  if (in.status) {
    ++shared_.counters.ends;
    position_.end_repair(request_->repair);
    ack_ = Ack{request_->through, request_->txnseq, in.now, in.caught_up};
  }
  request_.reset();
  return in.status;
}

}  // namespace cantle::proto::mover
