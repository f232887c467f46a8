// FiberPool: runs functions on their own stacks, so that they can wait for the event loop in the middle of a call.
// Use io::Task (task.h) instead, unless the wait is below a frame that cannot be a coroutine, such as a Lua call.
//
// Never wait inside a catch block or during stack unwinding: all fibers share the thread's exception state.
//
// Ownership: destroying the pool fails every wait and lets the functions return. Their `done` is then not called.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "lib/common/base/lifetime.h"
#include "lib/common/base/result.h"

namespace cantle::io {

class Fiber {
 public:
  virtual ~Fiber() = default;

  // Calls `start` with a callback, and returns the result that the callback gets. Call that at most once.
  template <class T, class Start>
  base::Result<T> await(const Start& start) {
    std::optional<base::Result<T>> result;
    if (!cancelled_)
      start(lifetime_.guard([this, &result](base::Result<T> value) {
        result = std::move(value);
        if (!running_) resume();
      }));
    if (!result && !cancelled_) suspend();
    if (!result) return base::fail(base::Code::unavailable, stopping_);
    return std::move(*result);
  }
  bool cancelled() const { return cancelled_; }

 protected:
  virtual void resume() = 0;
  virtual void suspend() = 0;

  bool running_ = false, cancelled_ = false;
  const char* stopping_ = "";
  base::Lifetime lifetime_;
};

class FiberPool {
 public:
  struct Options {
    size_t limit = 0;                    // fibers; each takes two memory mappings
    size_t idle = 0;                     // stacks that are kept for reuse
    size_t stack_bytes = 0;              // address space, including a guard of 64 KiB
    const char* stopping = "cancelled";  // the error text of a cancelled wait
  };

  explicit FiberPool(const Options& options);
  ~FiberPool();

  // Runs `body` until it first waits. Once it has returned, `done` is called outside the fiber, possibly from inside
  // this call. Returns false, and calls neither, at the limit or if there is no memory for a stack.
  bool start(std::function<void(Fiber&)> body, const std::function<void()>& done);
  size_t size() const { return workers_.size(); }

 private:
  class Worker;
  void finished(Worker& worker);

  const Options options_;
  uint64_t next_id_ = 0;
  std::map<uint64_t, std::unique_ptr<Worker>> workers_;
  std::vector<Worker*> idle_;
};

}  // namespace cantle::io
