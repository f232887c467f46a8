// When a stream acts: its next tick, its retry after a failure, and the grace period for live sends.
#pragma once

#include <string>

#include "cmd/replpush/logic/mover_shared.h"
#include "lib/common/base/backoff.h"

namespace cantle::proto::mover {

// The stream's entry in Shared::due.
class TickTimer {
 public:
  TickTimer(Shared& shared, StreamId id) : shared_(shared), id_(id) {}
  ~TickTimer() { set(kNever); }
  TickTimer(const TickTimer&) = delete;

  void set(base::Instant due);
  void soon() { set({}); }

 private:
  Shared& shared_;
  StreamId id_;
  base::Instant due_ = kNever;
};

// The last failure and the time of the next attempt, with jittered exponential backoff.
class RetrySchedule {
 public:
  void failed(Shared& shared, const Target& target, const base::Error& error, base::Instant now, Effects& out);
  void succeeded();
  void clear_failures();               // keeps the backoff
  void postpone(base::Instant until);  // a wait that is not a failure
  void retry_at(base::Instant at) { due_ = at; }
  void reset_backoff() { backoff_.reset(); }

  base::Instant due() const { return due_; }
  const std::string& failure() const { return failure_; }

 private:
  base::Backoff backoff_{kRetryFirst, kRetryMost};
  base::Instant due_;
  std::string failure_;
  uint64_t failures_ = 0;  // consecutive
};

// Once a target has caught up, partd's live sends get kGrace to deliver new records. If they stall, the stream takes
// over until the position reaches the end of the log again.
class GracePeriod {
 public:
  explicit GracePeriod(base::Instant now) : progressed_at_(now), catching_up_at_(now) {}

  void observe(bool at_end, base::Instant now);
  void progressed(base::Instant now) { progressed_at_ = now; }
  void log_grew(base::Instant now) { grew_at_ = now; }
  void source_began_catching_up(base::Instant now) { catching_up_at_ = now; }
  void enable(bool enabled) { enabled_ = enabled; }
  void take_over() { taken_over_ = true; }

  bool over(const Target& target, base::Instant now) const;
  base::Instant deadline() const { return progressed_at_ + kGrace; }

 private:
  bool enabled_ = false, taken_over_ = false;
  bool at_end_ = false;  // at the last observe()
  base::Instant progressed_at_, grew_at_, catching_up_at_;
};

// At least `backoff` and the delay that the error asks for, plus up to 1/`divisor` of that at random.
base::Duration jittered_delay(base::Duration backoff, const base::Error& error, int divisor, base::Random& random);

}  // namespace cantle::proto::mover
