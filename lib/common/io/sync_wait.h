// sync_wait: how a tool waits. It starts a call and runs the loop until the call has ended.
//
//   TRY_ASSIGN(auto node, io::sync_wait<Node>(loop, 5s, [&](auto done) { session.get(path, nullptr, done); }));
//
// task_deadline.h has the same for a task. This header does without coroutines, so that its users compile faster.
// Never call it from a callback or a task: the loop aborts the process if it is re-entered.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "lib/common/base/result.h"
#include "lib/common/io/loop.h"

namespace cantle::io {

inline std::unexpected<base::Error> no_answer_within(base::Duration limit) {
  return base::fail(base::Code::unavailable, "no answer within " + std::to_string(base::to_ms(limit)) + " ms");
}

// At the limit it fails with `late`, or by default with no_answer_within(). The call is not stopped, and its result is
// dropped.
template <class T>
base::Result<T> sync_wait(Loop& loop, base::Duration limit,
                          const std::function<void(std::function<void(base::Result<T>)>)>& start,
                          const std::optional<base::Error>& late = std::nullopt) {
  const auto answer = std::make_shared<std::optional<base::Result<T>>>();
  start([answer](base::Result<T> result) { answer->emplace(std::move(result)); });
  if (loop.run_for(limit, [&] { return answer->has_value(); })) return std::move(**answer);
  return late ? base::fail(*late) : no_answer_within(limit);
}

}  // namespace cantle::io
