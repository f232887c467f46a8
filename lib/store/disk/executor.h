// Executor: the store's threads behind an interface, so that the simulator runs them one at a time, at
// simulated times, and loses them in a crash.
//
// Use
//   executor.run(Lane::journal, [=] { …on the lane's thread… }, [=] { …back on the loop… });
//   executor.after(2ms, [=] { …on the loop, so much later, or when the journal lane's task ends… });
//   executor.defer([=] { …on the loop, when the current turn's events have been handled… });
//
// Invariants
//   * Tasks of the journal, apply and background lanes run one at a time each, in the order given; their
//     `done`s run on the loop in that order. Tasks of the read lane may run beside each other.
//   * After the executor's destructor began nothing is started any more; what was not started is lost.
//
// Threads: only task_times() and running_task() may be called outside the loop thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "lib/common/base/histogram.h"
#include "lib/common/base/time.h"

namespace cantle::store {

enum class Lane : uint8_t {
  journal,     // write and sync of sync groups
  apply,       // every LMDB write
  read,        // index reads that may fault pages in; scans, samples
  background,  // zeroing of segments, removal of files
};

class Executor {
 public:
  using Fn = std::function<void()>;
  virtual ~Executor() = default;
  virtual void run(Lane lane, Fn task, Fn done) = 0;
  virtual void defer(Fn fn) = 0;
  virtual void after(base::Duration delay, Fn fn) = 0;
  // Like run(), but a real thread's task blocks the loop for up to `limit`. If it ends by then, `done` is deferred, and
  // may overtake that of an earlier task.
  virtual void run_and_wait(Lane lane, Fn task, Fn done, base::Duration /*limit*/) {
    run(lane, std::move(task), std::move(done));
  }
  // Calls `start` when the next journal sync should begin. A later call may replace it.
  virtual void plan_sync(const Fn& start) { start(); }
  // How long the lane's tasks ran, without their wait in the queue. Only real threads measure it.
  virtual base::Histogram task_times(Lane) const { return {}; }
  // A number that identifies the task running on a single-threaded lane; 0: none. Only real threads report it.
  virtual uint64_t running_task(Lane) const { return 0; }
};

// Real threads: one each for journal, apply and background, `read_threads` for reading.
// `post` must be callable from any thread and run the function on the loop (io::Loop::post); `defer`
// runs on the loop at the end of the turn (io::Loop::defer).
// Ownership: destroy it before the loop that `post` leads to, after the Engine that uses it.
class ThreadExecutor final : public Executor {
 public:
  ThreadExecutor(std::function<void(Fn)> post, std::function<void(Fn)> defer, int read_threads = 2);
  ~ThreadExecutor() override;
  void run(Lane lane, Fn task, Fn done) override;
  void run_and_wait(Lane lane, Fn task, Fn done, base::Duration limit) override;
  void defer(Fn fn) override;
  void after(base::Duration delay, Fn fn) override;  // the journal's thread looks at the clock
  base::Histogram task_times(Lane lane) const override;
  uint64_t running_task(Lane lane) const override;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace cantle::store
