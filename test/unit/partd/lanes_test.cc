#include "cmd/partd/cluster/logic/lanes.h"

#include <gtest/gtest.h>

#include "lib/common/base/transfer.h"

namespace cantle::proto {
namespace {

using namespace std::chrono_literals;

TEST(LinkLanes, separate_heartbeats_small_requests_and_data) {
  EXPECT_EQ(lane_for("quorum.beacon", 1 << 20, true), LinkLane::control);
  EXPECT_EQ(lane_for("get", 100, true), LinkLane::read);
  EXPECT_EQ(lane_for("pipe.block", 4000, false), LinkLane::small);
  EXPECT_EQ(lane_for("pipe.block", 4000, true), LinkLane::large);
  EXPECT_EQ(lane_for("push.write", 1 << 20, false), LinkLane::large);
  EXPECT_EQ(lane_for("quorum.snapshot", 100, false), LinkLane::bulk);
  EXPECT_EQ(lane_for("put.ttl", 1 << 20, false), lane_for("delete", 100, false)) << "writes stay in order";
  EXPECT_EQ(lane_for("mark.step", 1 << 20, true), lane_for("mark.step", 20, true));
}

TEST(LinkLanes, a_stream_follows_its_large_messages_until_they_have_arrived) {
  StreamLanes streams;
  streams.choose(base::Instant{1s}, 1, LinkLane::large, {});
  EXPECT_EQ(streams.choose(base::Instant{1s}, 2, LinkLane::small, {}), LinkLane::small);
  EXPECT_EQ(streams.choose(base::Instant{6s}, 1, LinkLane::small, 5s), LinkLane::large);
  EXPECT_EQ(streams.choose(base::Instant{9s}, 1, LinkLane::small, 5s), LinkLane::small);
}

TEST(LinkLanes, only_messages_for_the_small_lane_are_batched) {
  StreamLanes streams;
  streams.choose(base::Instant{1s}, 1, LinkLane::large, {});
  EXPECT_FALSE(streams.stays_small(1, 100));
  EXPECT_TRUE(streams.stays_small(3, 4000));
  EXPECT_FALSE(streams.stays_small(3, 40000));
  streams.set_crowded(true);
  EXPECT_FALSE(streams.stays_small(3, 4000));
  EXPECT_TRUE(streams.stays_small(3, 100));
  EXPECT_EQ(lane_for("pipe.batch", 16000, true), LinkLane::small);
}

TEST(LinkLanes, a_backlog_has_the_age_of_its_oldest_output_and_stalls_without_delivery) {
  Backlog backlog;
  backlog.sample(base::Instant{1s}, 100000, 0);
  EXPECT_TRUE(backlog.sample(base::Instant{3s}, 200000, 50000));
  EXPECT_EQ(backlog.delay(), 2s);
  backlog.sample(base::Instant{4s}, 200000, 100000);
  EXPECT_EQ(backlog.delay(), 1s);
  EXPECT_FALSE(backlog.sample(base::Instant{5s}, 300000, 100000));
  EXPECT_FALSE(backlog.stalled(base::Instant{3s} + base::kStallTimeout));
  EXPECT_TRUE(backlog.stalled(base::Instant{4s} + base::kStallTimeout));
  backlog.sample(base::Instant{20s}, 300000, 300000);
  EXPECT_TRUE(backlog.empty());
}

}  // namespace
}  // namespace cantle::proto
