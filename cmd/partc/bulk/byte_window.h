// ByteWindow: how many bytes a load may have in flight. Pure.
//
// Requests that queue for longer than the client's attempt limit of 2 s are sent again, which makes the queue longer
// still. The window therefore holds what the link and the servers complete in one second.
#pragma once

#include <algorithm>
#include <cstddef>

#include "lib/base/time.h"

namespace cantle::client {

class ByteWindow {
 public:
  static constexpr size_t kMax = size_t{32} << 20;
  struct Request {
    size_t bytes, in_flight;  // the latter includes this request
    base::Instant sent;
  };

  bool has_room() const { return in_flight_ < limit_; }
  Request send(size_t bytes, base::Instant now) { return {bytes, in_flight_ += bytes, now}; }
  void ended(const Request& request, base::Instant now) {
    in_flight_ -= request.bytes;
    const size_t per_second = request.in_flight * 1000 / (static_cast<size_t>(base::to_ms(now - request.sent)) + 1);
    // At most doubles in a round trip, because a link can let a short burst through at a higher rate.
    limit_ = std::clamp(std::min(per_second, limit_ + request.bytes), kMin, kMax);
  }

 private:
  static constexpr size_t kMin = size_t{256} << 10;
  size_t limit_ = size_t{1} << 20, in_flight_ = 0;
};

}  // namespace cantle::client
