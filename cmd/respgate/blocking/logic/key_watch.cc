#include "cmd/respgate/blocking/logic/key_watch.h"

#include <algorithm>

namespace cantle::respgate {

namespace {
constexpr int kWatchBurst = 4;  // requests
// Resuming makes the server read all that the partition has logged since.
constexpr base::Duration kWatchPauseMax = std::chrono::milliseconds(100);
}  // namespace

bool KeyWatch::start_request(base::Instant now) {
  if (in_flight_ || now < next_request_) return false;
  if (now - answered_at_ > kWatchPauseMax) drop_position();
  next_request_ = std::max(next_request_, now - (kWatchBurst - 1) * kKeyPollInterval) + kKeyPollInterval;
  in_flight_ = true;
  return true;
}

void KeyWatch::answered(const model::WatchResult& result, base::Instant now) {
  in_flight_ = false;
  answered_at_ = now;
  if (!result.caught_up) return drop_position();
  backoff_.reset();
  if (!position_ || !result.changes.empty()) ++generation_;
  position_ = result.position;
  if (result.changes.empty()) return;
  const auto& last = result.changes.back();
  version_ = last.value ? std::optional(last.version) : std::nullopt;
  known_ = true;
}

void KeyWatch::failed(base::Instant now) {
  in_flight_ = false;
  drop_position();
  ++replica_;
  next_request_ = now + backoff_.next();
}

void KeyWatch::was_read(uint64_t began, const WaitQueue::KeyVersion& found) {
  if (!position_ || began != generation_) return;
  version_ = found;
  known_ = true;
}

void KeyWatch::drop_position() {
  position_.reset();
  known_ = false;
}

}  // namespace cantle::respgate
