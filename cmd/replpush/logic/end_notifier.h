// EndNotifier: sends bulk.end, which tells the target that it has the source's log up to the goal (S43).
//
// Invariants
//   * The goal is a log end measured after the map that the envelope names, and the position has reached it.
//   * A bootstrapping target gets bulk.end only from a source that has itself caught up (S62).
#pragma once

#include <optional>

#include "cmd/replpush/logic/snapshot_policy.h"
#include "cmd/replpush/logic/stream_channel.h"

namespace cantle::proto::mover {

class EndNotifier {
 public:
  EndNotifier(Shared& shared, const Target& target, StreamPosition& position, const SnapshotPolicy& snapshots,
              StreamChannel& channel);
  ~EndNotifier() { shared_.without_goal.erase(target_.id); }
  EndNotifier(const EndNotifier&) = delete;

  void renew_goal();  // waits for a measurement made after the current map
  void map_changed();
  void observe_end(model::Lsn end, bool new_log);
  const std::optional<model::Lsn>& goal() const { return goal_; }
  model::TxnSeq txnseq() const { return txnseq_; }

  base::Instant due(base::Instant now) const;
  void send_if_due(base::Instant now, Effects& out);
  ReplyOutcome on(const EndTold& in);
  bool in_flight() const { return request_.has_value(); }
  bool acknowledged() const { return ack_ && ack_->txnseq == txnseq_; }
  void forget_ack() { ack_.reset(); }
  void reset() { request_.reset(); }  // together with the channel

 private:
  struct Request {
    uint64_t ticket, repair;
    model::Lsn through;
    model::TxnSeq txnseq;
  };
  struct Ack {
    model::Lsn through;
    model::TxnSeq txnseq;
    base::Instant at;
    bool caught_up;  // the target needs no further bulk.end
  };

  Shared& shared_;
  const Target& target_;
  StreamPosition& position_;
  const SnapshotPolicy& snapshots_;
  StreamChannel& channel_;
  uint64_t measure_ = 0;  // the measurement that the goal waits for
  std::optional<model::Lsn> goal_;
  model::TxnSeq txnseq_;  // of the map that the goal belongs to
  std::optional<Request> request_;
  std::optional<Ack> ack_;
};

}  // namespace cantle::proto::mover
