#include "cmd/partd/quorum/logic/group_commit.h"

#include <gtest/gtest.h>

namespace cantle::proto::quorum {
namespace {

using namespace std::chrono_literals;

TEST(GroupCommit, only_a_busy_server_waits_and_only_during_a_sync) {
  const base::Instant now{100s};
  GroupCommit group({8, 5ms, 16});
  EXPECT_FALSE(group.waits_for_sync(now, 8));
  group.appended(now);
  EXPECT_TRUE(group.waits_for_sync(now, 8));
  EXPECT_EQ(group.min_records(8), 16U);
  EXPECT_FALSE(group.waits_for_sync(now, 7));
  EXPECT_EQ(group.min_records(7), 0U);
  group.synced(now + 1ms);
  EXPECT_FALSE(group.waits_for_sync(now + 1ms, 8));
}

TEST(GroupCommit, nothing_waits_from_a_slow_sync_until_a_fast_one) {
  const base::Instant now{100s};
  GroupCommit group({8, 5ms, 16});
  group.appended(now);
  EXPECT_FALSE(group.waits_for_sync(now + 5ms, 8));
  group.synced(now + 50ms);
  group.appended(now + 50ms);
  EXPECT_FALSE(group.waits_for_sync(now + 50ms, 8));
  group.synced(now + 51ms);
  group.appended(now + 51ms);
  EXPECT_TRUE(group.waits_for_sync(now + 51ms, 8));
}

TEST(GroupCommit, rounds_are_for_many_writes_in_small_blocks) {
  GroupCommit group;
  EXPECT_FALSE(group.wants_rounds(11));
  EXPECT_TRUE(group.wants_rounds(12));
  for (int n = 0; n < 10; n++) group.note_block_size(100 << 10);
  group.note_block_size(100);
  EXPECT_FALSE(group.wants_rounds(12));
  for (int n = 0; n < 20; n++) group.note_block_size(1000);
  EXPECT_TRUE(group.wants_rounds(12));
}

}  // namespace
}  // namespace cantle::proto::quorum
