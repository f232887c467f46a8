// SerialQueue: runs asynchronous steps one after another, in the order in which they were added.
//
// A step starts on the thread that adds it if the queue is idle, and otherwise on the thread that ends the step before
// it. Every step must call step_done() once, from any thread. Threads: any.
#pragma once

#include <deque>
#include <functional>
#include <mutex>
#include <utility>

namespace cantle::api {

class SerialQueue {
 public:
  void add(std::function<void()> step) {
    std::unique_lock lock(mutex_);
    steps_.push_back(std::move(step));
    run(lock);
  }

  void step_done() {
    std::unique_lock lock(mutex_);
    busy_ = false;
    run(lock);
  }

 private:
  // A loop instead of recursion, because a million steps can be waiting.
  void run(std::unique_lock<std::mutex>& lock) noexcept {
    if (std::exchange(running_, true)) return;
    while (!busy_ && !steps_.empty()) {
      auto step = std::move(steps_.front());
      steps_.pop_front();
      busy_ = true;
      lock.unlock();
      std::exchange(step, nullptr)();
      lock.lock();
    }
    running_ = false;
  }

  std::mutex mutex_;
  std::deque<std::function<void()>> steps_;
  bool busy_ = false, running_ = false;
};

}  // namespace cantle::api
