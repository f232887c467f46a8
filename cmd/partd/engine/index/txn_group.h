// TxnGroup: index changes that share one transaction, and so one sync (group commit).
//
// The loop adds tasks until the apply thread starts the group.
//
// Invariants
//   * Tasks run in the order in which they were added.
//   * A task that fails leaves no trace, and the others run again without it. So a task must be repeatable.
//   * A failed commit, an I/O error or corruption fails every task.
//
// Threads: add() on the loop, run() on the apply thread, result() after run() has returned.
#pragma once

#include <functional>
#include <mutex>
#include <vector>

#include "lib/store/index/index.h"

namespace cantle::store {

class TxnGroup {
 public:
  using Task = std::function<base::Status(WriteTxn&)>;
  static constexpr size_t kTasksMax = 1024;
  static constexpr size_t kBytesMax = size_t{8} << 20;

  // `bytes`: about how much the task writes. False if the group has started or is full.
  bool add(const Task& task, size_t bytes);
  void run(Index& index);
  const base::Status& result(size_t n) const { return entries_[n].result; }

 private:
  struct Entry {
    Task task;
    base::Status result = base::ok();
  };
  base::Result<bool> attempt(Index& index);  // false: a task failed, try again without it

  std::mutex mutex_;
  bool started_ = false;
  size_t bytes_ = 0;
  std::vector<Entry> entries_;
};

}  // namespace cantle::store
