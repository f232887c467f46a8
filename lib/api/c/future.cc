#include "lib/api/c/future.h"

#include <algorithm>
#include <chrono>

namespace cantle::capi {
namespace {

constexpr std::chrono::milliseconds kLongestTimedWait = std::chrono::years(100);

cantle_future no_memory_future;

constexpr cantle_result fixed_error(cantle_code code, const char* message) {
  cantle_result result{};
  result.code = code;
  result.message = message;
  result.version = result.cursor.data = result.stamp.data = result.retry.data = "";
  return result;
}

constexpr auto kNoMemory = fixed_error(CANTLE_OVERLOADED, "out of memory; send smaller or fewer requests");
constexpr auto kNullFuture = fixed_error(CANTLE_INVALID, "the future is NULL");
constexpr auto kParentsFuture = fixed_error(CANTLE_CANCELLED, "the request belongs to the parent process");

}  // namespace

void FutureState::publish() {
  std::unique_lock lock(mutex_);
  ready_ = true;
  const auto callback = std::exchange(on_ready_, nullptr);
  lock.unlock();
  changed_.notify_all();
  if (callback) callback();
}

const cantle_result* FutureState::wait(int64_t wait_ms) {
  if (ready_) return &outcome_.view();
  if (inherited()) return &kParentsFuture;
  if (wait_ms <= 0) return nullptr;
  std::unique_lock lock(mutex_);
  const auto limit = std::min(std::chrono::milliseconds(wait_ms), kLongestTimedWait);
  return changed_.wait_for(lock, limit, [this] { return ready_.load(); }) ? &outcome_.view() : nullptr;
}

void FutureState::on_ready(std::function<void()> callback) {
  if (!inherited()) {
    const std::lock_guard lock(mutex_);
    if (!ready_) return on_ready_.swap(callback);
  }
  callback();
}

cantle_future* new_future(const std::function<void(const Complete&)>& start) noexcept {
  try {
    auto future = std::make_unique<cantle_future>(cantle_future{std::make_shared<FutureState>()});
    try {
      start(Complete{future->state});
    } catch (const Exception& refusal) {
      future->state->complete(Status(Error{refusal.code(), refusal.what()}));
    }
    return future.release();
  } catch (const std::bad_alloc&) {
    return &no_memory_future;
  }
}

cantle_future* new_cancellable_future(const std::function<void(const Complete&)>& start) noexcept {
  return new_future([&start](const Complete& done) {
    const client::Cancellation::Scope scope(client::Cancellation::create());
    done.state->set_cancellation(client::Cancellation::current());
    start(done);
  });
}

}  // namespace cantle::capi

const cantle_result* cantle_future_wait(cantle_future* future, int64_t wait_ms) {
  if (future == nullptr) return &cantle::capi::kNullFuture;
  return future->state ? future->state->wait(wait_ms) : &cantle::capi::kNoMemory;
}

void cantle_future_cancel(cantle_future* future) {
  if (future != nullptr && future->state) future->state->cancel();
}

// A forked child keeps the memory: destroying a condition variable would wait for the parent's threads.
void cantle_future_free(cantle_future* future) {
  if (future != nullptr && future->state && !future->state->inherited()) delete future;
}
