// LaneMonitor: tells a watchdog whether the threads of an Executor make progress.
//
// A thread is stalled if it is still in the task that it ran at the previous check, so monitor only lanes whose tasks
// are short.
// Threads: the loop's.
#pragma once

#include <string_view>
#include <utility>
#include <vector>

#include "lib/common/base/log.h"
#include "lib/store/disk/executor.h"

namespace cantle::store {

class LaneMonitor {
 public:
  struct Thread {
    Lane lane;
    std::string_view name;
    uint64_t task = 0;  // at the previous check
  };
  LaneMonitor(std::initializer_list<Thread> threads) : threads_(threads) {}

  // False if a thread is stalled.
  bool check(const Executor& executor) {
    bool progress = true;
    for (auto& thread : threads_) {
      const auto previous = std::exchange(thread.task, executor.running_task(thread.lane));
      if (previous == 0 || previous != thread.task) continue;
      base::log(base::Level::error, "thread-stalled", {{"thread", thread.name}});
      progress = false;
    }
    return progress;
  }

 private:
  std::vector<Thread> threads_;
};

}  // namespace cantle::store
