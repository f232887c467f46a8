// WriteOrder: what all of a client's writes to push tables share in order to choose their versions.
// Threads: the loop's. Ownership: no callback runs after destruction.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <utility>

#include "lib/client/push/logic/key_queue.h"
#include "lib/client/push/logic/version_clock.h"
#include "lib/common/io/timer.h"

namespace cantle::client {

class WriteOrder {
 public:
  static constexpr size_t kWaitersMax = 65536;

  explicit WriteOrder(io::Loop& loop) : loop_(loop) {}

  VersionClock& clock() { return clock_; }
  KeyQueue& queue() { return queue_; }

  // Calls `resume` once, when the write has advanced in the queue or after `limit`. False: too many are waiting.
  bool wait(const KeyQueue::Place& place, base::Duration limit, std::function<void()> resume) {
    if (waiters_.size() >= kWaitersMax) return false;
    const auto id = place.id;
    waiters_.try_emplace(id, std::move(resume), loop_, [this, id] { wake(id); }).first->second.timer.start(limit);
    return true;
  }
  void leave(KeyQueue::Place& place) {
    for (const auto id : queue_.leave(place)) wake(id);
  }

 private:
  struct Waiter {
    Waiter(std::function<void()> fn, io::Loop& loop, std::function<void()> expire)
        : resume(std::move(fn)), timer(loop, std::move(expire)) {}
    std::function<void()> resume;
    io::Timer timer;
  };

  void wake(KeyQueue::Id id) {
    if (const auto waiter = waiters_.extract(id)) waiter.mapped().resume();
  }

  io::Loop& loop_;
  VersionClock clock_;
  KeyQueue queue_;
  std::map<KeyQueue::Id, Waiter> waiters_;
};

}  // namespace cantle::client
