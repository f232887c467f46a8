// VersionClock: a client's estimate of the time from which the servers assign versions. Pure.
//
// It is a server's clock from a recent reply plus the steady time since then, so the client's own wall clock does not
// matter. A reply is older than it looks, so the highest recent estimate is the best one.
#pragma once

#include <chrono>
#include <optional>

#include "lib/common/base/time.h"
#include "lib/common/model/client_version.h"

namespace cantle::client {

constexpr base::Duration kStampWindow = std::chrono::milliseconds(model::kStampWindowMs);

class VersionClock {
 public:
  // Limits the error from drift, and from servers whose version time runs at half speed.
  static constexpr base::Duration kReadingLifetime = std::chrono::seconds(2);

  struct Reply {
    std::optional<base::WallMs> clock_ms;
    bool late = false;  // the write had missed its window
    base::Duration took{};
  };

  void replied(base::Instant now, const Reply& reply) {
    slow_ = reply.took >= kStampWindow && (reply.late || slow_);
    if (!reply.clock_ms) return;
    if (reading_ && now - reading_->at < kReadingLifetime / 2 && *reply.clock_ms < time(now)) return;
    reading_ = {now, *reply.clock_ms};
  }

  // Nothing without a recent reading.
  std::optional<base::WallMs> time(base::Instant now) const {
    if (!reading_ || now - reading_->at > kReadingLifetime) return std::nullopt;
    return reading_->ms + base::to_ms(now - reading_->at);
  }
  // Writes take longer to arrive than their window lasts, for example on a slow link.
  bool slow() const { return slow_; }

 private:
  struct Reading {
    base::Instant at;
    base::WallMs ms = 0;
  };
  std::optional<Reading> reading_;
  bool slow_ = false;
};

}  // namespace cantle::client
