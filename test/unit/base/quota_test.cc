#include "lib/common/base/quota.h"

#include <gtest/gtest.h>

namespace cantle::base {
namespace {

TEST(Quota, one_owner_reaches_the_limit_and_others_share_a_bounded_reserve) {
  Quota quota(8);
  EXPECT_TRUE(quota.take("a", 8));
  EXPECT_FALSE(quota.take("a", 1));
  EXPECT_TRUE(quota.take("b", 2));
  EXPECT_FALSE(quota.take("b", 1));
  EXPECT_TRUE(quota.take("c", 2));
  EXPECT_FALSE(quota.take("d", 1));
  quota.release("a", 8);
  EXPECT_TRUE(quota.take("b", 4));
  EXPECT_TRUE(quota.take("a", 2));
}

}  // namespace
}  // namespace cantle::base
