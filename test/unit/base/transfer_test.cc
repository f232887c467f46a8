#include "lib/common/base/transfer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "lib/common/base/random.h"

namespace cantle::base {
namespace {

using namespace std::chrono_literals;

// A sender with unlimited data, before a link with an unlimited queue.
struct TransferPath {
  // Returns the fraction of the link's rate that was used.
  double run(uint64_t rate, Duration round_trip, std::chrono::seconds time) {
    uint64_t bytes = 0;
    slowest = {};
    for (const auto end = now + time; now < end; flight.pop_front()) {
      while (transfer.has_room()) {
        const auto ticket = transfer.sent(now, transfer.chunk(1 << 20));
        free_at = std::max(free_at, now) + std::chrono::microseconds(ticket.bytes * 1000000 / rate);
        flight.emplace_back(free_at + round_trip, ticket);
      }
      const auto [at, oldest] = flight.front();
      EXPECT_TRUE(at < now + kStallTimeout);
      now = std::max(now, at);
      transfer.delivered(now, oldest);
      bytes += oldest.bytes;
      slowest = std::max(slowest, now - oldest.sent);
    }
    return static_cast<double>(bytes) / static_cast<double>(rate) / static_cast<double>(time.count());
  }

  Transfer transfer;
  Instant now{}, free_at{};
  Duration slowest{};
  std::deque<std::pair<Instant, Transfer::Ticket>> flight;
};

TEST(Transfer, fills_a_link_with_a_short_queue_after_any_change) {
  for (uint64_t seed = 1; seed <= 100; seed++) {
    SeededRandom random(seed);
    TransferPath path;
    for (int change = 0; change < 4; change++) {
      const uint64_t rate = uint64_t{300000} << random.below(6);
      const Duration round_trip = 2ms * (1 << random.below(11));
      path.run(rate, round_trip, 300s);
      EXPECT_GT(path.run(rate, round_trip, 60s), 0.8) << "seed " << seed;
      EXPECT_LT(to_ms(path.slowest), to_ms(3 * round_trip + 3s)) << "seed " << seed;
    }
  }
}

TEST(Transfer, delivered_and_cancelled_messages_leave_the_window) {
  Transfer transfer;
  const auto first = transfer.sent(Instant{1s}, 100), second = transfer.sent(Instant{5s}, 100);
  EXPECT_EQ(transfer.in_flight(), 200U);
  transfer.delivered(Instant{9s}, first);
  EXPECT_EQ(transfer.in_flight(), 100U);
  transfer.cancel(second);
  EXPECT_EQ(transfer.messages(), 0U);
  EXPECT_EQ(transfer.in_flight(), 0U);
}

TEST(Transfer, keeps_the_window_of_a_sender_with_little_data) {
  Transfer transfer;
  transfer.delivered(Instant{10ms}, transfer.sent({}, 10));
  EXPECT_EQ(transfer.window(), TransferLimits{}.window_first);
}

}  // namespace
}  // namespace cantle::base
