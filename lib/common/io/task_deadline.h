// Time limits for tasks. A task that reaches its limit is cancelled, and the result is `unavailable`.
//
//   CO_TRY_ASSIGN(const auto map, co_await io::with_timeout(loop, 5s, fetch_map("orders")));  // in a task
//   TRY_ASSIGN(const auto map, io::sync_wait(loop, 5s, fetch_map("orders")));                 // in a tool
//
// Cancelling does not stop a call that the task has started, so a write may still take effect after the limit.
#pragma once

#include <optional>
#include <utility>

#include "lib/common/io/loop.h"
#include "lib/common/io/sync_wait.h"
#include "lib/common/io/task.h"
#include "lib/common/io/timer.h"

namespace cantle::io {

// The result holds a timer. Run it below a Tasks that is destroyed before the loop, and not with spawn().
template <class T>
Task<T> with_timeout(Loop& loop, base::Duration limit, Task<T> task) {
  Tasks running;
  std::optional<Timer> timer;
  co_return co_await await_result<T>([&](auto done) {
    timer.emplace(loop, [done, limit] { done(no_answer_within(limit)); }).start(limit);
    running.run(std::move(task), done);
  });
}

// Runs the loop until the task has ended. Never call it from a callback or a task.
template <class T>
base::Result<T> sync_wait(Loop& loop, base::Duration limit, Task<T> task) {
  Tasks running;
  return sync_wait<T>(loop, limit, [&](auto done) { running.run(std::move(task), std::move(done)); });
}

}  // namespace cantle::io
