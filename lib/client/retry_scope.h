// RetryScope: lets the caller stop the retries of the requests that it starts while the scope exists.
//
//   const RetryScope scope(check);  // a shared_ptr that the caller keeps until the request has ended
//   client.put(...);
//
// The check is called just before each attempt after the first. If it returns false, the request ends as if its
// deadline had passed. A request whose check has been destroyed retries as usual.
//
// Threads: a scope applies to its own thread. A fiber must not suspend inside one.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "lib/common/base/time.h"

namespace cantle::client {

using RetryCheck = std::function<bool(base::Duration elapsed)>;  // since the request began

class RetryScope {
 public:
  using Check = std::weak_ptr<const RetryCheck>;

  explicit RetryScope(Check check) : check_(std::move(check)), outer_(std::exchange(innermost_, &check_)) {}
  ~RetryScope() { innermost_ = outer_; }
  RetryScope(const RetryScope&) = delete;
  RetryScope& operator=(const RetryScope&) = delete;

  static Check current() { return innermost_ != nullptr ? *innermost_ : Check(); }

 private:
  static inline thread_local const Check* innermost_ = nullptr;
  const Check check_;
  const Check* const outer_;
};

}  // namespace cantle::client
