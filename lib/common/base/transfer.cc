#include "lib/common/base/transfer.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::base {

namespace {
constexpr Duration kTransferQueue = std::chrono::milliseconds(500);
constexpr size_t kTransferChunkMin = size_t{16} << 10;
// A measurement idles the path for about two round trips.
constexpr Duration kRemeasureAfter = std::chrono::seconds(20), kRemeasureSteadyAfter = std::chrono::minutes(10);
constexpr int kRemeasureRoundTrips = 30;

Duration transfer_target(Duration round_trip) { return 2 * round_trip + kTransferQueue; }
}  // namespace

Transfer::Transfer(const TransferLimits& limits) : limits_(limits), window_(limits.window_first) {
  CHECK(limits.window_min > 0 && limits.window_min <= limits.window_max);
  window_ = std::clamp(window_, limits.window_min, limits.window_max);
}

size_t Transfer::share(size_t window, size_t most, size_t streams) {
  return std::min(most, std::max(kTransferChunkMin, window / std::max<size_t>(streams, 1)));
}

Transfer::Ticket Transfer::sent(Instant now, size_t bytes) {
  messages_++;
  in_flight_ += bytes;
  return {now, bytes, delivered_, window_ == limits_.window_min};
}

void Transfer::cancel(const Ticket& ticket) {
  CHECK(messages_ > 0 && in_flight_ >= ticket.bytes);
  messages_--;
  in_flight_ -= ticket.bytes;
}

void Transfer::delivered(Instant now, const Ticket& ticket, size_t bytes) {
  cancel(ticket);
  delivered_ += bytes;
  const auto took = std::max<Duration>(now - ticket.sent, std::chrono::microseconds(1));
  measure(now, ticket, took);
  if (resume_window_ != 0) {
    if (ticket.unloaded) window_ = std::exchange(resume_window_, 0);
    return;
  }
  const Duration target = transfer_target(round_trip_);
  const double rate = static_cast<double>(delivered_ - ticket.delivered_before) / static_cast<double>(took.count());
  const auto current = static_cast<double>(window_);
  // A low rate with prompt replies only shows that the sender had little to send.
  const double next =
      std::clamp(rate * static_cast<double>(target.count()), took > target ? current / 4 : current, current * 2);
  window_ = std::clamp(static_cast<size_t>(next), limits_.window_min, limits_.window_max);
  // A longer round trip disturbs the window. A shorter one may not, but matters only if the old one was long.
  const bool steady = round_trip_ < kTransferQueue && std::abs(static_cast<double>(window_) - current) < current / 50;
  if (now - measured_at_ > (steady ? kRemeasureSteadyAfter : kRemeasureAfter + kRemeasureRoundTrips * round_trip_))
    resume_window_ = std::exchange(window_, limits_.window_min);
}

void Transfer::measure(Instant now, const Ticket& ticket, Duration took) {
  if (ticket.unloaded || round_trip_ == Duration::max() || took < kTransferQueue / 2) measured_at_ = now;
  // Latency that remains under the smallest window is not this transfer's queue. A moderate rise may be another
  // transfer's queue, and two that adopted each other's would grow without limit.
  if (took < round_trip_ || (ticket.unloaded && took > transfer_target(round_trip_) * 3 / 4)) round_trip_ = took;
}

}  // namespace cantle::base
