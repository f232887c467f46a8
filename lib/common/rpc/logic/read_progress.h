// ReadProgress: decides whether a client has stopped reading its replies.
//
// Within kStallTime, a client must take the bytes that were waiting at the start, or kProgressBytes if that is less.
#pragma once

#include <algorithm>
#include <cstddef>

#include "lib/common/base/time.h"

namespace cantle::rpc {

class ReadProgress {
 public:
  static constexpr base::Duration kStallTime = std::chrono::seconds(3);
  static constexpr size_t kProgressBytes = size_t{192} << 10;

  void wrote(size_t bytes) { unread_ += bytes; }
  void measured(size_t undelivered) {
    owed_ -= std::min(owed_, unread_ - std::min(unread_, undelivered));
    unread_ = undelivered;
    if (owed_ != 0 && unread_ != 0) return;
    owed_ = std::min(unread_, kProgressBytes);
    waited_ = {};
  }
  // The server cannot send while it is paused, so a long interval counts only in part.
  void waited(base::Duration interval) {
    if (owed_ != 0) waited_ += std::min<base::Duration>(interval, std::chrono::milliseconds(250));
  }

  size_t unread() const { return unread_; }  // an upper bound
  bool stalled() const { return waited_ >= kStallTime; }

 private:
  size_t unread_ = 0, owed_ = 0;
  base::Duration waited_{};
};

}  // namespace cantle::rpc
