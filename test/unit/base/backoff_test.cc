#include "lib/common/base/backoff.h"

#include <gtest/gtest.h>

namespace cantle::base {
namespace {

using namespace std::chrono_literals;

TEST(Backoff, doubles_up_to_the_limit_and_starts_again_after_a_reset) {
  Backoff backoff{50ms, 300ms};
  for (const auto expected : {50ms, 100ms, 200ms, 300ms, 300ms}) {
    EXPECT_EQ(backoff.peek(), expected);
    EXPECT_EQ(backoff.next(), expected);
  }
  EXPECT_EQ(backoff.failures(), 5U);
  backoff.reset();
  EXPECT_EQ(backoff.next(), 50ms);
}

TEST(Backoff, never_overflows_or_exceeds_the_limit) {
  for (uint64_t doublings = 12; doublings < 200; doublings++) EXPECT_EQ(Backoff(1s, 1h).after(doublings), 1h);
  EXPECT_EQ(Backoff(2s, 1s).peek(), 1s);
  EXPECT_EQ(Backoff(0s, 1s).after(UINT64_MAX), 0s);
}

}  // namespace
}  // namespace cantle::base
