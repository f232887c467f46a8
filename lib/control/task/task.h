// Task: a sequence of asynchronous calls, written as one function that runs on a fiber.
//
//   tasks_.run<Map>([this](io::Task& task) -> base::Result<Map> {
//     TRY(task.await<base::Status>([&](auto done) { session_.sync(path_, done); }));
//     task.sleep(timers_, 1s);
//     return task.await<base::Result<Map>>([&](auto done) { fetch(done); });
//   }, [this](base::Result<Map> map) { ... });
//
// Invariants
//   * A task continues inside the callback that it waits for, so events keep the order that callbacks would give them.
//     If the callback is called before the function that started the call has returned, the task continues after that.
//   * Only the first call of a callback counts.
//   * The functions given to wait() and await(), and `done`, run on the caller's stack. Do deep work there, because a
//     task's stack has only 448 KiB.
//   * A cancelled task runs no code after its wait, and its `done` is not called. The wait throws a private exception
//     to destroy the local variables, so do not wait under catch (...), in a catch block or in a destructor.
//
// A wait has no deadline of its own: the call that it starts must have one. A task holds two memory mappings until it
// ends, so use tasks for work that finishes, and not one for the life of each table.
//
// Ownership: destroying Tasks cancels its tasks, and is allowed anywhere. Destructors of a task's local variables must
// not use the owner. Threads: the loop's.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"

namespace cantle::io {

class Task {
 public:
  struct State;

  // Ends one wait. Any thread may copy or destroy it, unless the task is detached.
  class Wake {
   public:
    explicit Wake(const std::shared_ptr<State>& state);
    bool pending() const;  // false once it has been called, or the task is cancelled
    void operator()() const;

   private:
    std::weak_ptr<State> state_;
    std::shared_ptr<State> detached_;
    uint64_t wait_;
  };

  explicit Task(State& state) : state_(state) {}

  // Calls `start` with a callback, and returns once that has been called.
  void wait(const std::function<void(const Wake&)>& start);

  // The same for a callback that takes a T, which is returned.
  template <class T, class Start>
  T await(const Start& start) {
    std::optional<T> result;
    wait([&](const Wake& wake) {
      start([wake, &result](T value) {
        if (!wake.pending()) return;
        result.emplace(std::move(value));
        wake();
      });
    });
    return std::move(*result);  // NOLINT(bugprone-unchecked-optional-access): set before wake()
  }

  // `timers` is, for example, a coord::Timers.
  template <class Timers>
  void sleep(Timers& timers, base::Duration delay) {
    wait([&](const Wake& wake) { timers.after(delay, wake); });
  }

 private:
  State& state_;
};

class Tasks {
 public:
  template <class T>
  using Body = std::function<base::Result<T>(Task&)>;
  template <class T>
  using Done = std::function<void(base::Result<T>)>;

  Tasks() = default;
  ~Tasks() { cancel(); }
  Tasks(const Tasks&) = delete;
  Tasks& operator=(const Tasks&) = delete;

  // Runs `body` until it first waits. `done` gets its result, possibly inside this call, or `overloaded` if there is
  // no memory for a stack.
  template <class T = base::Nothing>
  void run(std::type_identity_t<Body<T>> body, std::type_identity_t<Done<T>> done) {
    start<T>(this, std::move(body), std::move(done));
  }
  // The same without an owner. The task is cancelled when the callback that it waits for is destroyed.
  template <class T = base::Nothing>
  static void run_detached(std::type_identity_t<Body<T>> body, std::type_identity_t<Done<T>> done) {
    start<T>(nullptr, std::move(body), std::move(done));
  }
  void cancel();

 private:
  friend Task::State;

  template <class T>
  static void start(Tasks* owner, Body<T> body, Done<T> done) {
    const auto result = std::make_shared<base::Result<T>>(base::fail(no_stack()));
    launch(
        owner, [result, body = std::move(body)](Task& task) { *result = body(task); },
        [result, done = std::move(done)] { done(std::move(*result)); });
  }
  static void launch(Tasks* owner, std::function<void(Task&)> body, std::function<void()> done);
  static base::Error no_stack();

  std::vector<std::shared_ptr<Task::State>> running_;
};

}  // namespace cantle::io
