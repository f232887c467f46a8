// StreamPosition: how much of the source's log the target has confirmed as durable, and when to persist that.
//
// Invariant: live sends do not move the position during a snapshot or a repair, or past records that must be resent.
#pragma once

#include <compare>

#include "cmd/replpush/logic/mover_shared.h"

namespace cantle::proto::mover {

class StreamPosition {
 public:
  StreamPosition(const Shared& shared, const Target& target, base::Instant now)
      : shared_(shared), target_(target), recorded_at_(now) {}

  void load(const MarkLoaded& in, Effects& out);
  void join() { stage_ = Stage::known; }
  void move_to(const model::LogPoint& at);  // a point known to be in this log
  void verify() { verified_ = true; }
  void set_snapshot(uint64_t number, const model::LogPoint& from) { mark_ = {mark_.at, number, from}; }
  // Compares the end of the log with the previous one. A shorter log is a different log.
  std::strong_ordering observe_end(model::Lsn end);

  void set_live(const model::LogPoint& to) { live_ = to; }
  bool follow_live();  // true: the position moved
  void ignore_live();

  // The number with which the target asked to be offered every record again; 0: no repair is in progress.
  uint64_t repair() const { return repair_; }
  bool begin_repair(uint64_t number);  // false: 0, or already seen
  void end_repair(uint64_t number);
  void forget_repairs() { repair_ = last_repair_ = 0; }

  // A changed mark is persisted at once, every kRecordEvery while sending, or by record_due() at the latest.
  void record(base::Instant now, Effects& out);
  void record_progress(base::Instant now, Effects& out);
  base::Instant record_due() const { return mark_ == recorded_ ? kNever : recorded_at_ + kRecordLiveEvery; }

  const Mark& mark() const { return mark_; }
  model::Lsn lsn() const { return mark_.at.lsn; }
  model::Lsn seen_end() const { return seen_end_; }
  const LogState* log() const;  // null until measured
  bool loaded() const { return stage_ != Stage::loading; }
  bool known() const { return stage_ == Stage::known; }
  bool in_snapshot() const { return mark_.snapshot != 0; }
  model::Lsn needed() const;  // the first LSN to read, now or after a restart
  bool behind() const;
  bool reached(model::Lsn goal) const { return lsn() >= goal && (verified_ || !behind()); }

 private:
  enum class Stage : uint8_t { loading, not_found, known };

  const Shared& shared_;
  const Target& target_;
  Stage stage_ = Stage::loading;
  Mark mark_, recorded_;
  base::Instant recorded_at_;
  bool verified_ = false;  // the position is in this log
  model::Lsn seen_end_;
  model::LogPoint live_;  // confirmed by live sends
  model::Lsn resend_to_;  // `live_` is ignored until the position is here
  uint64_t repair_ = 0, last_repair_ = 0;
};

}  // namespace cantle::proto::mover
