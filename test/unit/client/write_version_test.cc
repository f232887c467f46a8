#include "lib/client/push/logic/write_version.h"

#include <gtest/gtest.h>

#include "lib/client/push/logic/key_queue.h"

namespace cantle::client {
namespace {

using namespace std::chrono_literals;

class WriteVersionTest : public testing::Test {
 protected:
  static constexpr base::WallMs kTime = 1'000'000;
  WriteVersion::Fields attempt(bool followed = false) {
    return write.next_attempt(now, clock, newest, followed, random);
  }

  base::Instant now{10s};
  base::SeededRandom random{1};
  VersionClock clock;
  std::optional<model::Version> newest;
  WriteVersion write;
};

TEST_F(WriteVersionTest, without_a_recent_clock_reading_an_attempt_only_asks_for_one) {
  clock.replied(now, {.clock_ms = kTime});
  now = now + VersionClock::kReadingLifetime + 1ms;
  EXPECT_EQ(attempt().before_ms, 0U);
  write.outcome_unknown({}, random);
  EXPECT_FALSE(write.fixed());
}

TEST_F(WriteVersionTest, a_retry_is_below_the_window_and_its_bound_is_above) {
  clock.replied(now, {.clock_ms = kTime});
  clock.replied(now + 50ms, {.clock_ms = kTime});  // delayed, so it is ignored
  now = now + 100ms;
  const auto first = attempt();
  ASSERT_EQ(first.before_ms, kTime + 100 + model::kStampWindowMs);
  write.outcome_unknown({}, random);
  EXPECT_EQ(write.not_before(), now + kStampWindow);
  now = now + 5s;
  const auto retry = attempt().version.value_or(model::Version{});
  EXPECT_EQ(model::Version::make(retry.ms(), retry.counter(), {}, {}), first.after);
  EXPECT_EQ(model::attempts_bound(retry).ms(), first.before_ms);
}

TEST_F(WriteVersionTest, a_write_that_is_late_twice_fixes_its_version_above_the_newest) {
  clock.replied(now, {.clock_ms = kTime});
  newest = model::Version::make(kTime + 1000, UINT16_MAX, {1}, {1});
  write.was_late();
  EXPECT_FALSE(attempt().version);
  write.was_late();
  const auto version = attempt().version.value_or(model::Version{});
  EXPECT_GT(version, *newest);
  EXPECT_EQ(model::attempts_bound(version), version);
}

TEST_F(WriteVersionTest, on_a_slow_link_writes_fix_their_versions_until_a_reply_is_fast) {
  clock.replied(now, {.clock_ms = kTime, .late = false, .took = 1s});  // only the disk was slow
  EXPECT_FALSE(attempt().version);
  clock.replied(now, {.clock_ms = kTime, .late = true, .took = 1s});
  clock.replied(now, {.clock_ms = kTime, .late = false, .took = 1s});
  EXPECT_TRUE(attempt().version);
  write = {};
  clock.replied(now, {.clock_ms = kTime, .late = false, .took = 10ms});
  EXPECT_FALSE(attempt().version);
}

TEST(KeyQueue, a_write_waits_for_the_earlier_ones_on_each_of_its_keys) {
  KeyQueue queue;
  auto a = queue.enter({1}), b = queue.enter({2, 2}), both = queue.enter({1, 2}), last = queue.enter({1});
  EXPECT_TRUE(queue.first(b) && queue.followed(b));
  EXPECT_EQ(queue.leave(a), std::set{both.id});
  EXPECT_FALSE(queue.first(both));
  EXPECT_EQ(queue.leave(both), std::set{last.id});  // it timed out
  EXPECT_TRUE(queue.first(last) && !queue.followed(last));
}

}  // namespace
}  // namespace cantle::client
