#include "cmd/partd/health/sync_rounds.h"

namespace cantle::partd {

namespace {
constexpr base::Duration kBusyLasts = std::chrono::milliseconds(10);
}  // namespace

void SyncRounds::close_batches(bool busy, Fn close) {
  if (busy) busy_until_ = loop_.now() + kBusyLasts;
  begin_if_useful();
  if (step_ != Step::poll) return close();
  close_ = std::move(close);
}

void SyncRounds::start_sync(Fn start) {
  begin_if_useful();
  if (step_ == Step::none || step_ == Step::sync) return start();
  start_ = std::move(start);
}

void SyncRounds::begin_if_useful() {
  if (step_ != Step::none || !fast_disk_ || loop_.now() >= busy_until_) return;
  if (cpu_.wants_sample(loop_.now())) cpu_.sample(loop_.now(), cpu_wait_());
  if (!cpu_.is_short()) return;
  step_ = Step::poll;
  poll(2);
}

void SyncRounds::poll(int times) {
  loop_.next_turn(lifetime_.guard([this, times] {
    if (times > 1) return poll(times - 1);
    step_ = Step::close;
    if (close_) loop_.defer(std::exchange(close_, nullptr));  // after the requests that this poll has read
    loop_.flush_soon(*this);
  }));
}

// The deferred function runs after all other output has been flushed.
void SyncRounds::flush() {
  loop_.defer(lifetime_.guard([this] {
    step_ = Step::sync;
    if (start_) std::exchange(start_, nullptr)();
    step_ = Step::none;
  }));
}

}  // namespace cantle::partd
