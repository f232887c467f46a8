#include "lib/client/scan/logic/instant_plan.h"

#include <gtest/gtest.h>

namespace cantle::client {
namespace {

class InstantPlanTest : public testing::Test {
 protected:
  using Step = InstantPlan::Step;
  using Verdict = InstantPlan::Verdict;
  static constexpr InstantPlan::Reply kPart{10, true, false, false}, kEnd{10, true, true, false},
      kFull{10, true, false, true};
};

TEST_F(InstantPlanTest, one_reply_with_whole_transactions_is_delivered) {
  EXPECT_EQ(InstantPlan(0, 4).replied(kEnd), Step::deliver);
  EXPECT_EQ(InstantPlan(20, 4).replied(kFull), Step::deliver);
  EXPECT_EQ(InstantPlan(0, 4).replied({kSmallReadBytes, true, true, true}), Step::deliver);
}

TEST_F(InstantPlanTest, one_reply_that_may_have_part_of_a_transaction_is_validated) {
  EXPECT_EQ(InstantPlan(0, 4).replied({10, false, true, false}), Step::validate);
}

TEST_F(InstantPlanTest, several_replies_are_validated) {
  InstantPlan plan(0, 2);
  EXPECT_EQ(plan.replied(kPart), Step::read);
  EXPECT_EQ(plan.replied(kEnd), Step::validate);
  EXPECT_EQ(plan.validated(Verdict::unchanged), Step::deliver);
}

TEST_F(InstantPlanTest, only_a_small_limit_ends_a_read_before_the_end_of_its_range) {
  EXPECT_EQ(InstantPlan(kSmallLimitMax, 1).records(), kSmallLimitMax);
  for (const uint64_t limit : {uint64_t{0}, uint64_t{kSmallLimitMax} + 1, (uint64_t{1} << 32) + 5}) {
    InstantPlan plan(limit, 1);
    EXPECT_EQ(plan.records(), kSmallReadRecords);
    EXPECT_EQ(plan.replied(kFull), Step::take_snapshots);
  }
}

TEST_F(InstantPlanTest, many_bytes_make_a_read_long) {
  EXPECT_EQ(InstantPlan(0, 4).replied({kSmallReadBytes}), Step::take_snapshots);
  InstantPlan limited(100, 4);
  EXPECT_EQ(limited.replied({kSmallLimitBytes - 1}), Step::read);
  EXPECT_EQ(limited.replied({1}), Step::take_snapshots);
}

TEST_F(InstantPlanTest, many_replies_beyond_one_for_each_partition_make_a_read_long) {
  InstantPlan plan(20, 100);
  for (size_t i = 1; i < 100 + kSmallReadExtraReplies; i++) ASSERT_EQ(plan.replied({}), Step::read);
  EXPECT_EQ(plan.replied({}), Step::take_snapshots);
}

TEST_F(InstantPlanTest, a_read_that_keeps_conflicting_takes_snapshots) {
  InstantPlan plan(0, 2);
  for (unsigned attempt = 1; attempt <= kSmallReadAttempts; attempt++) {
    ASSERT_EQ(plan.replied({kSmallReadBytes - 1}), Step::read);  // each attempt has its own budget
    ASSERT_EQ(plan.replied(kEnd), Step::validate);
    EXPECT_EQ(plan.validated(Verdict::changed), attempt < kSmallReadAttempts ? Step::read : Step::take_snapshots);
  }
}

TEST_F(InstantPlanTest, a_validation_without_an_answer_is_not_repeated) {
  EXPECT_EQ(InstantPlan().validated(Verdict::unknown), Step::take_snapshots);
}

}  // namespace
}  // namespace cantle::client
