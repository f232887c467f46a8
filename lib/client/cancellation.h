// Cancellation: stops a call that takes many requests or retries, such as a range delete.
//
//   const auto cancellation = Cancellation::create();
//   {
//     const Cancellation::Scope scope(cancellation);
//     remove_range(client, range, {}, done);
//   }
//   cancellation.cancel();
//
// A request belongs to the scope in which it starts. The callbacks of a Client's requests, with_map(), after() and
// defer() run in that scope again, so the later requests of a call belong to it too. Wrap other callbacks in carry().
//
// Invariants
//   * After cancel(), no request of the scope is sent or retried. It fails with cancelled, or with outcome_unknown if
//     an earlier attempt may have been applied. A request that was already sent still gets its reply.
//   * Client::call() ignores scopes, so that a cancelled read can release its snapshots.
// Threads: any thread may cancel. A scope belongs to its thread.
#pragma once

#include <atomic>
#include <memory>
#include <utility>

#include "lib/common/base/result.h"

namespace cantle::client {

class Cancellation {
 public:
  class Scope;

  Cancellation() = default;  // is never cancelled
  static Cancellation create() { return Cancellation(std::make_shared<std::atomic<bool>>(false)); }
  static Cancellation current() { return current_ != nullptr ? *current_ : Cancellation(); }
  static base::Error error() { return {base::Code::cancelled, "the call was cancelled"}; }

  void cancel() const {
    if (flag_) *flag_ = true;
  }
  bool cancelled() const { return flag_ && *flag_; }

  // Returns a callback that runs `callback` in the current scope.
  template <class F>
  static auto carry(F callback);

 private:
  explicit Cancellation(std::shared_ptr<std::atomic<bool>> flag) : flag_(std::move(flag)) {}

  static inline thread_local const Cancellation* current_ = nullptr;
  std::shared_ptr<std::atomic<bool>> flag_;
};

class Cancellation::Scope {
 public:
  explicit Scope(Cancellation cancellation)
      : own_(std::move(cancellation)), outer_(std::exchange(current_, own_.flag_ ? &own_ : nullptr)) {}
  ~Scope() { current_ = outer_; }
  Scope(const Scope&) = delete;
  Scope& operator=(const Scope&) = delete;

 private:
  const Cancellation own_;
  const Cancellation* const outer_;
};

template <class F>
auto Cancellation::carry(F callback) {
  return [cancellation = current(), callback = std::move(callback)]<class... Args>(Args&&... args) mutable {
    const Scope scope(cancellation);
    callback(std::forward<Args>(args)...);
  };
}

}  // namespace cantle::client
