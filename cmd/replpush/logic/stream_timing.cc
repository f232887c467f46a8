#include "cmd/replpush/logic/stream_timing.h"

#include <algorithm>

namespace cantle::proto::mover {

void TickTimer::set(base::Instant due) {
  if (due == due_) return;
  if (due_ != kNever) shared_.due.erase({due_, id_});
  due_ = due;
  if (due_ != kNever) shared_.due.emplace(due_, id_);
}

void RetrySchedule::failed(Shared& shared, const Target& target, const base::Error& error, base::Instant now,
                           Effects& out) {
  ++failures_;
  ++shared.counters.failures;
  failure_ = target.server.name + ": " + base::to_string(error);
  due_ = now + jittered_delay(backoff_.next(), error, 2, shared.random);
  const bool stale_map = error.code == base::Code::stale_route;  // routine during a move
  if ((failures_ == 1 && !stale_map) || failures_ % 20 == 0)
    out.emplace_back(stream_note(true, "push", target, base::to_string(error)));
  if (stale_map || error.code == base::Code::not_found || error.code == base::Code::conflict)
    out.emplace_back(RefreshView{});
}

void RetrySchedule::succeeded() {
  backoff_.reset();
  clear_failures();
}

void RetrySchedule::clear_failures() {
  failures_ = 0;
  failure_.clear();
}

void RetrySchedule::postpone(base::Instant until) {
  failure_.clear();
  due_ = until;
}

void GracePeriod::observe(bool at_end, base::Instant now) {
  if (at_end_) progressed_at_ = now;
  at_end_ = at_end;
  if (at_end_) taken_over_ = false;
}

bool GracePeriod::over(const Target& target, base::Instant now) const {
  // A source that is catching up receives records from its peers. Offering them back meanwhile only slows everyone.
  if (target.catching_up && target.state == model::AssignmentState::available && now - grew_at_ < kQuiet &&
      now - catching_up_at_ < kQuietWaitMost)
    return false;
  return !enabled_ || taken_over_ || target.unloading || target.state == model::AssignmentState::initializing ||
         now >= deadline();
}

base::Duration jittered_delay(base::Duration backoff, const base::Error& error, int divisor, base::Random& random) {
  const auto delay = std::max(backoff, base::Duration(std::chrono::milliseconds(error.retry_after_ms)));
  return delay + base::Duration(static_cast<int64_t>(random.below(static_cast<uint64_t>(delay.count() / divisor) + 1)));
}

}  // namespace cantle::proto::mover
