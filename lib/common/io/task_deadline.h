// Time limits for tasks. A task that reaches its limit is cancelled, and the result is `unavailable`.
//
//   CO_TRY_ASSIGN(const auto map, co_await io::with_timeout(loop, 5s, fetch_map("orders")));  // in a task
//   TRY_ASSIGN(const auto map, io::sync_wait(loop, 5s, fetch_map("orders")));                 // in a tool
//
// Cancelling does not stop a call that the task has started, so a write may still take effect after the limit.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "lib/common/io/loop.h"
#include "lib/common/io/task.h"
#include "lib/common/io/timer.h"

namespace cantle::io {

inline std::unexpected<base::Error> no_answer_within(base::Duration limit) {
  return base::fail(base::Code::unavailable, "no answer within " + std::to_string(base::to_ms(limit)) + " ms");
}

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
  std::optional<base::Result<T>> result;
  Tasks running;
  running.run(std::move(task), [&result](base::Result<T> given) { result.emplace(std::move(given)); });
  if (!loop.run_for(limit, [&result] { return result.has_value(); })) return no_answer_within(limit);
  return std::move(*result);
}

}  // namespace cantle::io
