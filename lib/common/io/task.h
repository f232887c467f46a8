// Task<T>: a sequence of asynchronous calls, written as one coroutine. Awaiting it gives a Result<T>.
//
//   io::Task<Map> fetch_map(std::string table) {
//     CO_TRY(co_await io::await_result([&](auto done) { session_.sync(table, done); }));
//     co_await io::sleep(timers_, 1s);
//     co_return co_await read_map(table);  // another task
//   }
//   tasks_.run(fetch_map("orders"), [this](base::Result<Map> map) { ... });
//
// Invariants
//   * A task starts only when it is awaited or run.
//   * It continues inside the callback that it waits for, so events keep the order that callbacks would give them, and
//     the simulator controls it. If the callback is called before the function that started the call has returned, the
//     task continues after that. The stack does not grow either way.
//   * Only the first call of a callback counts.
//   * A cancelled task runs no code after its current or next co_await, and its `done` is not called. Its variables are
//     destroyed, which cancels the tasks that it awaits. A call that it has started is not stopped.
//
// A wait has no deadline of its own: the call that it starts must have one.
//
// Ownership: a coroutine takes its arguments by value, unless whoever owns the task also owns them. An argument of a
// task that is awaited in the same expression is always safe. A lambda with captures must not be a coroutine.
// Destructors of a task's variables must not use its owner. A thread-local scope must not span a co_await; put it in
// the function that starts the call.
// Threads: the loop's. An exception that leaves a task ends the process.
#pragma once

#include <coroutine>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"

namespace cantle::io {

class Tasks;
template <class T = base::Nothing>
class Task;
template <class T>
using TaskDone = std::type_identity_t<std::function<void(base::Result<T>)>>;

// A task that was started by Tasks::run() or spawn(), with the tasks that it awaits. Internal to this header.
struct TaskChain;

// Ends one wait. Any thread may copy or destroy it, unless the task has no owner.
class Wake {
 public:
  Wake(std::shared_ptr<TaskChain> chain, uint64_t wait) : chain_(std::move(chain)), wait_(wait) {}
  // Not inline: every callback would compile a copy of these.
  Wake(const Wake&);
  Wake(Wake&&) noexcept;
  ~Wake();

  bool pending() const;  // false once it has been called, or the task is cancelled
  void operator()() const;

 private:
  std::shared_ptr<TaskChain> chain_;
  uint64_t wait_;
};

// The part of a promise that does not depend on the result's type.
struct TaskFrame {
  static std::suspend_always initial_suspend() noexcept { return {}; }
  std::suspend_always final_suspend() const noexcept {
    continue_with(caller);
    return {};
  }
  static void unhandled_exception() noexcept { std::terminate(); }

  // Runs this frame as a new chain. `finish` owns the frame, and is called when it has ended.
  std::weak_ptr<TaskChain> start(Tasks* owner, std::move_only_function<void()> finish);
  void continue_with(std::coroutine_handle<> next) const noexcept;  // once this frame has suspended
  Wake begin_wait() const;

  TaskChain* chain = nullptr;
  std::coroutine_handle<> handle, caller;
};

template <class T>
class [[nodiscard]] Task {
 public:
  struct promise_type : TaskFrame {
    Task get_return_object() {
      handle = std::coroutine_handle<promise_type>::from_promise(*this);
      return Task(this);
    }
    void return_value(base::Result<T> value) { result.emplace(std::move(value)); }
    std::optional<base::Result<T>> result;
  };

  Task(Task&& other) noexcept : frame_(std::exchange(other.frame_, nullptr)) {}
  ~Task() {
    if (frame_ != nullptr) frame_->handle.destroy();
  }

  static bool await_ready() noexcept { return false; }
  template <class Promise>
  void await_suspend(std::coroutine_handle<Promise> caller) const noexcept {
    frame_->chain = caller.promise().chain;
    frame_->caller = caller;
    frame_->continue_with(frame_->handle);
  }
  base::Result<T> await_resume() { return std::move(*frame_->result); }

  // Use Tasks::run() or spawn() instead.
  std::weak_ptr<TaskChain> start(Tasks* owner, TaskDone<T> done) && {
    auto& frame = *frame_;
    return frame.start(owner,
                       [task = std::move(*this), done = std::move(done)]() mutable { done(task.await_resume()); });
  }

 private:
  explicit Task(promise_type* frame) : frame_(frame) {}
  promise_type* frame_;
};

// Owns running tasks. Destroying it cancels them, and is allowed anywhere.
class Tasks {
 public:
  Tasks() = default;
  ~Tasks() { cancel(); }
  Tasks(const Tasks&) = delete;
  Tasks& operator=(const Tasks&) = delete;

  // Runs the task until it first waits. `done` gets its result, possibly inside this call.
  template <class T>
  void run(Task<T> task, TaskDone<T> done) {
    std::move(task).start(this, std::move(done));
  }
  void cancel();

 private:
  friend TaskFrame;
  friend TaskChain;
  std::vector<std::shared_ptr<TaskChain>> running_;
};

// Tasks::run() without an owner. The task is cancelled when the callback that it waits for is destroyed.
template <class T>
void spawn(Task<T> task, TaskDone<T> done) {
  std::move(task).start(nullptr, std::move(done));
}

// --- waiting for callbacks -------------------------------------------------------------------------------------------

template <class Start>
struct [[nodiscard]] WakeAwaiter : std::suspend_always {
  Start start;
  template <class Promise>
  void await_suspend(std::coroutine_handle<Promise> task) {
    if (const Wake wake = task.promise().begin_wait(); wake.pending()) start(wake);
  }
};

template <class T>
struct ValueCallback {
  Wake wake;
  std::optional<T>* value;
  void operator()(T given) const {
    if (!wake.pending()) return;
    value->emplace(std::move(given));
    wake();
  }
};

template <class T, class Start>
struct [[nodiscard]] ValueAwaiter {
  Start start;
  std::optional<T> value{};
  static bool await_ready() noexcept { return false; }
  template <class Promise>
  void await_suspend(std::coroutine_handle<Promise> task) {
    if (const ValueCallback<T> done{task.promise().begin_wait(), &value}; done.wake.pending()) start(done);
  }
  T await_resume() { return std::move(*value); }
};

// Calls `start` with a Wake, and continues once that has been called.
template <class Start>
WakeAwaiter<Start> wait(Start start) {
  return {{}, std::move(start)};
}
// The same for a callback that takes a T, which is the result.
template <class T, class Start>
ValueAwaiter<T, Start> await_value(Start start) {
  return {std::move(start)};
}
template <class T = base::Nothing, class Start>
ValueAwaiter<base::Result<T>, Start> await_result(Start start) {
  return {std::move(start)};
}
// `timers` is, for example, a coord::Timers or a client::Client.
template <class Timers>
auto sleep(Timers& timers, base::Duration delay) {
  return wait([&timers, delay](const Wake& wake) { timers.after(delay, wake); });
}

// --- waiting for several tasks ---------------------------------------------------------------------------------------

// Cancels its chains when it is destroyed, but does not keep them alive. They keep the task that awaits them alive.
struct AwaitedChains {
  ~AwaitedChains();
  std::vector<std::weak_ptr<TaskChain>> chains;
};

// Runs the tasks concurrently. Returns all their results, in the same order, and never fails itself.
template <class T>
Task<std::vector<base::Result<T>>> when_all(std::vector<Task<T>> tasks) {
  std::vector<base::Result<T>> results(tasks.size());
  size_t left = tasks.size();
  AwaitedChains awaited;
  co_await wait([&](const Wake& wake) {
    if (left == 0) wake();
    for (size_t i = 0; i < tasks.size() && wake.pending(); ++i)
      awaited.chains.push_back(std::move(tasks[i]).start(nullptr, [&results, &left, i, wake](base::Result<T> result) {
        results[i] = std::move(result);
        if (--left == 0) wake();
      }));
  });
  co_return results;
}

}  // namespace cantle::io

// TRY and TRY_ASSIGN for a task.
#define CO_TRY(...)                                                                     \
  do {                                                                                  \
    if (auto try_status_ = (__VA_ARGS__); !try_status_) [[unlikely]]                    \
      co_return std::unexpected<::cantle::base::Error>(std::move(try_status_).error()); \
  } while (0)
#define CO_TRY_ASSIGN_(tmp, lhs, ...)                                         \
  auto tmp = (__VA_ARGS__);                                                   \
  if (!tmp) [[unlikely]]                                                      \
    co_return std::unexpected<::cantle::base::Error>(std::move(tmp).error()); \
  lhs = std::move(*tmp)
#define CO_TRY_ASSIGN(lhs, ...) CO_TRY_ASSIGN_(CANTLE_CONCAT(try_value_, __LINE__), lhs, __VA_ARGS__)
