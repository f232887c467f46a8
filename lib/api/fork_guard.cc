#include "lib/api/fork_guard.h"

#include <pthread.h>

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <set>
#include <utility>

namespace cantle::api {
namespace {

constexpr auto kForkDelayMax = std::chrono::seconds(1);

thread_local bool thread_is_guarded = false;

}  // namespace

struct ForkGuard::Gate {
  // Never destroyed, because a global client may need it at exit. A child has none of the threads, so it gets a new
  // one.
  static Gate*& current() {
    static Gate* gate = [] {
      pthread_atfork([] { current()->close(); }, [] { current()->open(); }, [] { current() = new Gate; });
      return new Gate;
    }();
    return gate;
  }

  void enter(ForkGuard& guard, std::unique_lock<std::mutex>& lock) {
    changed.wait(lock, [this] { return forks == 0; });
    active.insert(&guard);
  }

  void leave(ForkGuard& guard) {
    active.erase(&guard);
    changed.notify_all();
  }

  void close() {
    std::unique_lock lock(mutex);
    ++forks;
    for (const auto* guard : active)
      if (guard->interrupt_) guard->interrupt_();
    changed.wait_for(lock, kForkDelayMax, [this] { return active.size() == (thread_is_guarded ? 1 : 0); });
  }

  void open() {
    const std::lock_guard lock(mutex);
    --forks;
    changed.notify_all();
  }

  std::mutex mutex;
  std::condition_variable changed;
  std::set<const ForkGuard*> active;
  unsigned forks = 0;  // in progress
};

ForkGuard::ForkGuard() : gate_(*Gate::current()), nested_(thread_is_guarded) {
  if (nested_) return;
  std::unique_lock lock(gate_.mutex);
  gate_.enter(*this, lock);
  thread_is_guarded = true;
}

ForkGuard::~ForkGuard() {
  if (nested_) return;
  const std::lock_guard lock(gate_.mutex);
  gate_.leave(*this);
  thread_is_guarded = false;
}

void ForkGuard::set_interrupt(std::function<void()> interrupt) {
  const std::lock_guard lock(gate_.mutex);
  interrupt_ = std::move(interrupt);
  if (interrupt_ && gate_.forks != 0) interrupt_();
}

void ForkGuard::yield() {
  std::unique_lock lock(gate_.mutex);
  gate_.leave(*this);
  gate_.enter(*this, lock);
}

}  // namespace cantle::api
