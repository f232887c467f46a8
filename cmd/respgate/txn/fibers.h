// Fibers: runs functions on their own stacks, so that they can wait for the event loop in the middle of a call.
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

#include "lib/base/lifetime.h"
#include "lib/base/result.h"

namespace cantle::respgate {

// Each stack takes two memory mappings, and Linux allows a process 65530 by default.
constexpr size_t kFibersMax = 16384;

class Fiber {
 public:
  virtual ~Fiber() = default;

  // Calls `start` with a callback, and returns the result that the callback gets.
  template <class T, class Start>
  base::Result<T> await(const Start& start) {
    std::optional<base::Result<T>> result;
    if (!cancelled_)
      start(lifetime_.guard([this, &result](base::Result<T> value) {
        result = std::move(value);
        if (!running_) resume();
      }));
    if (!result && !cancelled_) suspend();
    if (!result) return base::fail(base::Code::unavailable, "the gateway is stopping");
    return std::move(*result);
  }
  bool cancelled() const { return cancelled_; }

 protected:
  virtual void resume() = 0;
  virtual void suspend() = 0;

  bool running_ = false, cancelled_ = false;
  base::Lifetime lifetime_;
};

class Fibers {
 public:
  explicit Fibers(size_t limit = kFibersMax);
  ~Fibers();

  // Runs `body` until it first waits. Once it has returned, `done` is called outside the fiber, possibly from inside
  // this call. overloaded: neither is called.
  base::Status start(std::function<void(Fiber&)> body, const std::function<void()>& done);

 private:
  class Worker;
  void finished(Worker& worker);

  const size_t limit_;
  uint64_t next_id_ = 0;
  std::map<uint64_t, std::unique_ptr<Worker>> workers_;
  std::vector<Worker*> idle_;
};

}  // namespace cantle::respgate
