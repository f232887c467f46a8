// The futures of the C interface, and the boundary at which its exceptions become results.
//
//   return new_future([&](const Complete& done) { thread.request<Record>(done, &Session::get, ...); });
//
// Threads: any.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "lib/api/c/outcome.h"
#include "lib/api/origin.h"
#include "lib/client/cancellation.h"

namespace cantle::capi {

class FutureState {
 public:
  // Call it once.
  template <class T>
  void complete(Result<T> result) {
    outcome_.set(std::move(result));
    publish();
  }
  const cantle_result* wait(int64_t wait_ms);
  // Replaces an earlier callback. It runs at once if the result is ready.
  void on_ready(std::function<void()> callback);
  bool inherited() const { return origin_.inherited(); }
  // Call it before the future is returned.
  void set_cancellation(client::Cancellation cancellation) { cancellation_ = std::move(cancellation); }
  void cancel() const {
    if (!ready_) cancellation_.cancel();
  }

 private:
  void publish();

  const api::Origin origin_{};
  client::Cancellation cancellation_;
  Outcome outcome_;
  std::atomic<bool> ready_ = false;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::function<void()> on_ready_;
};

// Converts to a Callback of any type.
struct Complete {
  template <class T>
  void operator()(Result<T> result) const {
    state->complete(std::move(result));
  }
  void succeed() const { state->complete(Status(std::monostate())); }

  std::shared_ptr<FutureState> state;
};

// `start` reports a wrong argument by throwing Exception, before it has passed on its Complete.
cantle_future* new_future(const std::function<void(const Complete&)>& start) noexcept;
// The same for a request that cantle_future_cancel() stops.
cantle_future* new_cancellable_future(const std::function<void(const Complete&)>& start) noexcept;

}  // namespace cantle::capi

struct cantle_future {
  std::shared_ptr<cantle::capi::FutureState> state;  // null: out of memory
};
