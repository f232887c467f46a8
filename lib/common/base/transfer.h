// Transfer: the window and the timeout of a bulk transfer to or from one peer. It does no I/O.
//
//   while (transfer.has_room()) ticket = transfer.sent(now, transfer.chunk(kBatchMax, streams));
//   transfer.delivered(now, ticket);   // or cancel(ticket); exactly one of the two for each ticket
//
// The window is what the measured rate delivers in two unloaded round trips plus half a second. That fills a long link
// or a disk with slow syncs, and keeps the queue before a narrow link short. A transfer may take any time;
// rpc::Peer::transfer() fails a call only if it makes no progress.
//
// A standing queue hides changes of the round trip, so the window occasionally drops to its minimum to measure it.
#pragma once

#include <cstddef>
#include <cstdint>

#include "lib/common/base/time.h"

namespace cantle::base {

constexpr Duration kStallTimeout = std::chrono::seconds(10);

struct TransferLimits {
  size_t window_min = size_t{64} << 10;
  size_t window_first = size_t{256} << 10;
  size_t window_max = size_t{32} << 20;
};

class Transfer {
 public:
  struct Ticket {
    Instant sent{};
    size_t bytes = 0;
    uint64_t delivered_before = 0;
    bool unloaded = false;  // sent under the smallest window
  };

  Transfer() : Transfer(TransferLimits{}) {}
  explicit Transfer(const TransferLimits& limits);

  // True whenever nothing is in flight, so a message may be larger than the window.
  bool has_room() const { return in_flight_ < window_; }
  // The size of the next message, up to `most`, if this many streams share the window.
  size_t chunk(size_t most, size_t streams = 4) const { return share(window_, most, streams); }
  static size_t share(size_t window, size_t most, size_t streams);

  Ticket sent(Instant now, size_t bytes);
  void delivered(Instant now, const Ticket& ticket) { delivered(now, ticket, ticket.bytes); }
  void delivered(Instant now, const Ticket& ticket, size_t bytes);  // if only the reply shows the size
  void cancel(const Ticket& ticket);                                // failed or withdrawn

  size_t window() const { return window_; }
  size_t in_flight() const { return in_flight_; }
  size_t messages() const { return messages_; }  // in flight

 private:
  void measure(Instant now, const Ticket& ticket, Duration took);

  TransferLimits limits_;
  size_t window_, in_flight_ = 0, messages_ = 0;
  uint64_t delivered_ = 0;
  Duration round_trip_ = Duration::max();
  Instant measured_at_{};
  size_t resume_window_ = 0;  // not 0 while the window is reduced to measure the round trip
};

}  // namespace cantle::base
