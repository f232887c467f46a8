// MoverStream: replicates one local replica's log to one target assignment. It sequences the parts that do the work.
//
//   Loading -> Idle -> Opening (bulk.begin) -> Sending (the log, then bulk.end) -> Idle
//              Idle -> OpeningSnapshot -> Opening -> Copying -> Opening -> Sending
//
// A merged partition's log continues two predecessor ("joined") logs, which the target may not have in full. If its
// stream finds no position, it waits for the predecessors' streams and then starts at the beginning of its own log.
// Those streams send only log records: no snapshot and no bulk.end. If one is Stuck, because its log is gone or
// damaged or the target asks for a repair, the merged partition sends a snapshot, which covers both.
//
// Invariants: those of its parts, and
//   * A merged log has no position until everything in both predecessors is confirmed.
//   * Every failure leads to a retry from the position and affects no other stream. Requests in flight are
//     forgotten, and their late replies are dropped (S25).
//
// Ownership: used only by Mover. `Shared` must outlive the stream, which cannot be copied or moved.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "cmd/replpush/logic/end_notifier.h"
#include "cmd/replpush/logic/log_sender.h"
#include "cmd/replpush/logic/snapshot_sender.h"
#include "cmd/replpush/logic/stream_timing.h"

namespace cantle::proto::mover {

class MoverStream {
 public:
  MoverStream(Shared& shared, Target target, base::Instant now);
  ~MoverStream();

  // Inputs. Each does what can be done next.
  void retarget(Target target, std::vector<model::SettledMark> settled, base::Instant now, Effects& out);
  void advance(base::Instant now, Effects& out);
  void tick(base::Instant now, Effects& out);  // advances, and schedules its next tick
  void on(const LiveSeen& in, Effects& out);
  void on(MarkLoaded in, Effects& out);
  void on(LogRead in, Effects& out);
  void on(const SnapshotOpened& in, Effects& out);
  void on(SnapshotRead in, Effects& out);
  void on(const Began& in, Effects& out);
  void on(const Confirmed& in, Effects& out);
  void on(const Digested& in, Effects& out);
  void on(const EndTold& in, Effects& out);
  void pause();  // the view is gone
  void peer_restarted(base::Instant now);
  void hold(bool held);
  void wake();
  void requeue(base::Instant now, Effects& out);  // from zero
  model::Lsn needed() const { return position_.needed(); }

  // Merges.
  bool waits_for_joined() const;
  bool unjoined() const { return !position_.known(); }
  void join(bool through, base::Instant now, Effects& out);  // `through`: both predecessors are confirmed
  bool stuck() const { return std::holds_alternative<Stuck>(stage_); }

  // Status, for operators and for the proof.
  const Target& target() const { return target_; }
  const Mark& mark() const { return position_.mark(); }
  bool held() const { return held_; }
  bool measured() const { return end_.goal().has_value(); }
  // Everything in the log is confirmed, as of a measurement after the map.
  bool caught_up() const;
  // The target has all that the source had when the partition last changed. Later writes may be missing.
  bool handed_over() const;
  std::string state() const;  // one word: loading, idle, opening, sending, copying, waiting, retrying, held, paused
  std::string why() const;    // what the stream is waiting for, or ""
  uint64_t sent_bytes() const { return channel_.sent_bytes(); }
  base::Instant retry_at() const { return retry_.due(); }

 private:
  struct Loading {
    uint64_t ticket;  // 0: not requested yet
  };
  struct Idle {
    bool open;  // the log can resume without another bulk.begin
  };
  struct OpeningSnapshot {
    uint64_t ticket;
  };
  struct Opening {
    uint64_t ticket;
  };
  struct Sending {};
  struct Copying {};
  struct Stuck {};  // final

  void track_log(base::Instant now, Effects& out);
  bool has_work(base::Instant now) const;
  base::Instant next_due(base::Instant now) const;
  void leave_idle(bool open, base::Instant now, Effects& out);
  void open_snapshot(base::Instant now, Effects& out);
  void begin(base::Instant now, Effects& out);
  void send_log(base::Instant now, Effects& out);
  void send_snapshot(base::Instant now, Effects& out);
  void after_reply(const ReplyOutcome& outcome, base::Instant now, Effects& out);
  void repair(base::Instant now, Effects& out);
  void fail(base::Instant now, const base::Error& error, Effects& out);
  void rewind();
  void give_up();
  void reset();

  Shared& shared_;
  Target target_;
  std::variant<Loading, Idle, OpeningSnapshot, Opening, Sending, Copying, Stuck> stage_;
  bool held_ = false;
  // Each part may use only those declared before it.
  TickTimer timer_{shared_, target_.id};
  RetrySchedule retry_;
  GracePeriod grace_;
  StreamQuota quota_{shared_, target_};
  StreamPosition position_;
  StreamChannel channel_{shared_, target_, position_};
  SnapshotPolicy snapshots_{target_, position_};
  OfferPolicy offers_{shared_, target_, position_};
  SnapshotSender snapshot_sender_{shared_.counters, target_, quota_, channel_};
  LogSender log_sender_{shared_, target_, position_, quota_, channel_, offers_};
  EndNotifier end_{shared_, target_, position_, snapshots_, channel_};
};

}  // namespace cantle::proto::mover
