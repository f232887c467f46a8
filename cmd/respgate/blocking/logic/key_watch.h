// KeyWatch: the state of the watch on one awaited key. It paces the requests and tracks the key's version.
//
// The first request gets a log position, and later ones wait for changes after it. Only the latest version matters, so
// a watch that fails or lags takes a new position instead of catching up.
//
// Invariant: version() comes from a change, or from a read that began after the position was taken. Any later change
// therefore ends a waiting request.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

#include "cmd/respgate/blocking/logic/wait_queue.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/time.h"
#include "lib/common/model/messages/watch_messages.h"

namespace cantle::respgate {

// Also the shortest mean interval between watch requests, so a busy key gets no more of them than it would get polls.
constexpr base::Duration kKeyPollInterval = std::chrono::milliseconds(15);

class KeyWatch {
 public:
  // True: send a request for position() to replica(), and then call answered() or failed().
  bool start_request(base::Instant now);
  void answered(const model::WatchResult& result, base::Instant now);
  void failed(base::Instant now);
  // `began`: generation() when the read was sent.
  void was_read(uint64_t began, const WaitQueue::KeyVersion& found);

  bool in_flight() const { return in_flight_; }
  const std::optional<model::WatchPosition>& position() const { return position_; }
  const WaitQueue::KeyVersion* version() const { return known_ ? &version_ : nullptr; }
  size_t replica() const { return replica_; }  // modulo the number of replicas
  uint64_t generation() const { return generation_; }

 private:
  void drop_position();

  std::optional<model::WatchPosition> position_;
  WaitQueue::KeyVersion version_;
  bool known_ = false, in_flight_ = false;
  size_t replica_ = 0;
  uint64_t generation_ = 0;
  base::Instant answered_at_, next_request_;
  base::Backoff backoff_{std::chrono::milliseconds(5), std::chrono::seconds(1)};
};

}  // namespace cantle::respgate
