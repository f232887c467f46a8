#include "lib/client/transport/throttle.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <vector>

#include "lib/common/base/random.h"
#include "lib/common/io/loop.h"

namespace cantle::client {
namespace {

using namespace std::chrono_literals;

TEST(SendWindow, follows_the_capacity_of_the_server_with_few_refusals) {
  for (uint64_t seed = 1; seed <= 20; seed++) {
    base::SeededRandom random(seed);
    SendWindow window;
    for (int phase = 0; phase < 3; phase++) {
      const uint64_t capacity = 20 + random.below(500);
      uint64_t served = 0, refused = 0;
      for (int trip = 0; trip < 140; trip++) {
        if (trip == 40) served = refused = 0;
        uint64_t sent = 0;
        for (; sent < 5000 && window.has_room(); sent++) window.sent();
        for (; sent > 0; sent--) {
          window.answered(sent > capacity, true);
          (sent > capacity ? refused : served)++;
        }
      }
      EXPECT_GT(served, capacity * 60) << seed;
      EXPECT_LT(refused, served / 20) << seed;
    }
  }
}

class ThrottleTest : public testing::Test {
 protected:
  void submit(Throttle::Lane lane, base::Duration timeout = 1h) {
    const auto resume = [this, lane, number = submitted++](bool in_time) {
      (in_time ? started : expired).push_back(number);
      if (in_time) throttle.sent(lane);
      by_turn[loop.turns()]++;
    };
    throttle.try_start(lane) ? resume(true) : throttle.wait(lane, loop.now() + timeout, resume);
  }
  bool await_started(size_t count) {
    return loop.run_for(60s, [&] { return started.size() == count; });
  }

  io::Loop loop;
  Throttle throttle{loop};
  int submitted = 0;
  std::vector<int> started, expired;
  std::map<uint64_t, int> by_turn;
};

TEST_F(ThrottleTest, a_burst_starts_in_order_over_several_loop_iterations) {
  for (uint64_t i = 0; i < 1000; i++) submit(i % 3);
  ASSERT_TRUE(await_started(1000));
  EXPECT_TRUE(std::ranges::is_sorted(started));
  for (const auto& [turn, count] : by_turn) EXPECT_LE(count, 128);
}

TEST_F(ThrottleTest, a_refusal_holds_back_only_its_lane_and_waiting_requests_expire) {
  for (int i = 0; i < 40; i++) submit(1);
  throttle.answered(1, true);
  submit(1);
  submit(1, 40ms);
  submit(2);
  ASSERT_TRUE(loop.run_for(60s, [&] { return !expired.empty(); }));
  EXPECT_EQ(expired, std::vector{41});
  EXPECT_EQ(started.size(), 41U);
  EXPECT_EQ(started.back(), 42);
  for (int i = 0; i < 20; i++) throttle.answered(1, false);
  ASSERT_TRUE(await_started(42));
  EXPECT_EQ(started.back(), 40);
}

}  // namespace
}  // namespace cantle::client
