// TimedExecutor: the store's executor, which also reports the time of every journal sync to Speed, and
// schedules syncs through SyncRounds.
//
// A sync ends when its thread finishes it, so a busy event loop does not make the disk look slow.
#pragma once

#include <atomic>
#include <deque>
#include <memory>
#include <utility>

#include "cmd/partd/health/logic/speed.h"
#include "cmd/partd/health/sync_rounds.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/timer.h"
#include "lib/store/host/host.h"

namespace cantle::partd {

class TimedExecutor final : public store::Executor {
 public:
  TimedExecutor(host::Host& host, int read_threads, proto::health::Speed& speed)
      : host_(host), speed_(speed), inner_(host.make_executor(read_threads)) {}

  void run(store::Lane lane, Fn task, Fn done) override;
  void defer(Fn fn) override { inner_->defer(std::move(fn)); }
  void after(base::Duration delay, Fn fn) override;
  void plan_sync(const Fn& start) override { rounds_.start_sync(start); }
  base::Histogram task_times(store::Lane lane) const override { return inner_->task_times(lane); }
  uint64_t running_task(store::Lane lane) const override { return inner_->running_task(lane); }

  // Brings Speed up to date, and starts a test sync if it wants one.
  void measure();
  SyncRounds& rounds() { return rounds_; }
  uint64_t awaited_syncs() const { return awaited_syncs_; }

 private:
  struct Sync {
    base::Instant queued;
    bool test = false;
    std::atomic<int64_t> ended_ns = 0;
  };
  void run_timed(Fn task, Fn done, bool test);
  void collect();

  host::Host& host_;
  proto::health::Speed& speed_;
  std::deque<std::shared_ptr<Sync>> syncs_;  // at most one of the journal and one test
  std::unique_ptr<store::Executor> inner_;
  SyncRounds rounds_{host_.loop(), [this] { return host_.thread_cpu_wait(); }};
  uint64_t awaited_syncs_ = 0;
  Fn delayed_;
  io::Timer timer_{host_.loop(), [this] { std::exchange(delayed_, nullptr)(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
