#include "lib/common/base/lifetime.h"

#include <gtest/gtest.h>

#include <functional>

namespace cantle::base {
namespace {

TEST(Lifetime, a_callback_runs_only_while_its_owner_exists) {
  auto lifetime = std::make_unique<Lifetime>();
  int sum = 0;
  const std::function<void(std::unique_ptr<int>)> add = lifetime->guard([&](std::unique_ptr<int> n) { sum += *n; });
  const auto alive = lifetime->token();
  add(std::make_unique<int>(1));
  EXPECT_TRUE(alive);
  lifetime.reset();
  add(std::make_unique<int>(2));
  EXPECT_FALSE(alive);
  EXPECT_EQ(sum, 1);
}

TEST(Lifetime, renewing_drops_only_earlier_callbacks_and_ending_drops_later_ones_too) {
  Lifetime lifetime;
  int sum = 0;
  const auto earlier = lifetime.guard([&] { sum += 1; });
  lifetime.renew();
  earlier();
  lifetime.guard([&] { sum += 2; })();
  lifetime.end();
  lifetime.guard([&] { sum += 4; })();
  EXPECT_EQ(sum, 2);
}

}  // namespace
}  // namespace cantle::base
