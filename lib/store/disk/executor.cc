#include "lib/store/disk/executor.h"

#include <semaphore.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <deque>
#include <map>
#include <mutex>
#include <thread>
#include <vector>

#include "lib/common/base/heap.h"

namespace cantle::store {
namespace {

using Clock = std::chrono::steady_clock;

struct Work {
  Executor::Fn task, done;
};

// Waits may end early. std::counting_semaphore spins and yields before it sleeps.
class Semaphore {
 public:
  Semaphore() { ::sem_init(&semaphore_, 0, 0); }
  ~Semaphore() { ::sem_destroy(&semaphore_); }
  Semaphore(const Semaphore&) = delete;
  Semaphore& operator=(const Semaphore&) = delete;

  void post() { ::sem_post(&semaphore_); }
  void wait_until(Clock::time_point deadline) {
    if (deadline == Clock::time_point::max()) return (void)::sem_wait(&semaphore_);
    const auto ns = std::chrono::nanoseconds(deadline.time_since_epoch()).count();
    const timespec at{ns / std::nano::den, ns % std::nano::den};
    ::sem_clockwait(&semaphore_, CLOCK_MONOTONIC, &at);
  }

 private:
  sem_t semaphore_{};
};

// Threads that take work from one queue. One thread: in order.
class Pool {
 public:
  Pool(int threads, const std::function<void(Executor::Fn)>& post) : post_(post) {
    for (int i = 0; i < threads; i++) threads_.emplace_back(&Pool::serve, this, std::ref(wakeups_.emplace_back()));
  }
  ~Pool() {
    {
      const std::lock_guard lock(mutex_);
      stop_ = true;
    }
    for (auto& wakeup : wakeups_) wakeup.post();
    for (auto& thread : threads_) thread.join();
  }
  void add(Work work) {
    std::unique_lock lock(mutex_);
    queue_.push_back(std::move(work));
    wake_one(std::move(lock));
  }
  void at(Clock::time_point when, Executor::Fn fn) {
    std::unique_lock lock(mutex_);
    later_.emplace(when, std::move(fn));
    wake_one(std::move(lock));
  }
  base::Histogram task_times() {
    const std::lock_guard lock(mutex_);
    return task_times_;
  }
  uint64_t running_task() {
    const std::lock_guard lock(mutex_);
    return running_;
  }

 private:
  // Picks the thread that ran last, whose stack and allocator cache are most likely still in the CPU's cache.
  void wake_one(std::unique_lock<std::mutex> lock) {
    if (idle_.empty()) return;
    auto* wakeup = idle_.back();
    idle_.pop_back();
    lock.unlock();
    wakeup->post();
  }
  void serve(Semaphore& wakeup) {
    std::unique_lock lock(mutex_);
    for (;;) {
      const auto due = [this] { return !later_.empty() && later_.begin()->first <= Clock::now(); };
      auto release_at = Clock::now() + base::kHeapIdleTime;
      while (!stop_ && queue_.empty() && !due()) {
        const auto deadline = later_.empty() ? release_at : std::min(release_at, later_.begin()->first);
        idle_.push_back(&wakeup);
        lock.unlock();
        wakeup.wait_until(deadline);
        if (Clock::now() >= release_at) {
          base::release_thread_cache();
          release_at = Clock::time_point::max();
        }
        lock.lock();
        std::erase(idle_, &wakeup);
      }
      if (stop_) return;
      if (due()) {
        auto fn = later_.extract(later_.begin());
        lock.unlock();
        post_(std::move(fn.mapped()));
        lock.lock();
        continue;
      }
      Work work = std::move(queue_.front());
      queue_.pop_front();
      running_ = ++started_;
      lock.unlock();
      const auto began = Clock::now();
      work.task();
      const auto took = Clock::now() - began;
      work.task = nullptr;  // what it holds is let go here, not on the loop
      if (work.done) post_(std::move(work.done));
      lock.lock();
      task_times_.add(took);
      running_ = 0;
    }
  }

  std::function<void(Executor::Fn)> post_;
  std::mutex mutex_;
  std::deque<Semaphore> wakeups_;  // one for each thread
  std::vector<Semaphore*> idle_;
  std::deque<Work> queue_;
  std::multimap<Clock::time_point, Executor::Fn> later_;
  base::Histogram task_times_;
  uint64_t started_ = 0, running_ = 0;
  bool stop_ = false;
  std::vector<std::thread> threads_;
};

}  // namespace

struct ThreadExecutor::Impl {
  Impl(std::function<void(Fn)> post_fn, std::function<void(Fn)> defer_fn, int read_threads)
      : post(std::move(post_fn)),
        defer(std::move(defer_fn)),
        pools{{{1, post}, {1, post}, {read_threads, post}, {1, post}}} {}
  Pool& pool(Lane lane) { return pools[static_cast<size_t>(lane)]; }

  std::function<void(Fn)> post, defer;
  std::array<Pool, 4> pools;  // in the order of Lane
};

ThreadExecutor::ThreadExecutor(std::function<void(Fn)> post, std::function<void(Fn)> defer, int read_threads)
    : impl_(std::make_unique<Impl>(std::move(post), std::move(defer), read_threads)) {}
ThreadExecutor::~ThreadExecutor() = default;
void ThreadExecutor::run(Lane lane, Fn task, Fn done) { impl_->pool(lane).add({std::move(task), std::move(done)}); }
base::Histogram ThreadExecutor::task_times(Lane lane) const { return impl_->pool(lane).task_times(); }
uint64_t ThreadExecutor::running_task(Lane lane) const { return impl_->pool(lane).running_task(); }
void ThreadExecutor::defer(Fn fn) { impl_->defer(std::move(fn)); }

// Whichever side sets `one_arrived` second schedules `done`. The lane's thread thus wakes the loop only once.
void ThreadExecutor::run_and_wait(Lane lane, Fn task, Fn done, base::Duration limit) {
  struct Handoff {
    Work work;
    Semaphore finished;
    std::atomic<bool> one_arrived = false;
  };
  const auto handoff = std::make_shared<Handoff>();
  handoff->work = {std::move(task), std::move(done)};
  const auto on_lane = [handoff, &post = impl_->post] {
    std::exchange(handoff->work.task, nullptr)();
    if (handoff->one_arrived.exchange(true)) return post(std::exchange(handoff->work.done, nullptr));
    handoff->finished.post();
  };
  run(lane, on_lane, nullptr);
  handoff->finished.wait_until(Clock::now() + limit);
  if (handoff->one_arrived.exchange(true)) defer(std::exchange(handoff->work.done, nullptr));
}

void ThreadExecutor::after(base::Duration delay, Fn fn) {
  impl_->pool(Lane::journal).at(Clock::now() + delay, std::move(fn));
}

}  // namespace cantle::store
