// SendWindow: limits the requests in flight to a partition once its server has refused one as overloaded. Pure.
//
// A refusal halves the window, once per round trip. While it is full, it grows by an eighth per round trip. Latency has
// no effect, because slow disks and long links need many requests in flight.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cantle::client {

class SendWindow {
 public:
  static constexpr uint32_t kMin = 8;

  bool has_room() const { return in_flight_ < limit_; }
  bool idle() const { return in_flight_ == 0; }
  void sent() { in_flight_++; }
  // `wanted`: other requests are waiting for room.
  void answered(bool refused, bool wanted) {
    if (sent_before_cut_ > 0) {
      sent_before_cut_--;
    } else if (refused) {
      limit_ = std::max(kMin, std::min(limit_, in_flight_) / 2);
      sent_before_cut_ = in_flight_ - 1;
    } else if (wanted && ++answers_ % kAnswersPerStep == 0 && limit_ != UINT32_MAX) {
      limit_++;
    }
    in_flight_--;
  }

 private:
  static constexpr uint32_t kAnswersPerStep = 8;
  uint32_t in_flight_ = 0, limit_ = UINT32_MAX, sent_before_cut_ = 0, answers_ = 0;
};

}  // namespace cantle::client
