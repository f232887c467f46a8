#include "cmd/partd/stale/rebuild_plan.h"

#include <gtest/gtest.h>

#include "lib/control/coord/dir_marker.h"

namespace cantle::partd {
namespace {

// One quorum partition on p1, p2 and p3. The stale server is p1, and its log ends at LSN 10.
class RebuildPlanTest : public testing::Test {
 protected:
  RebuildPlanTest() {
    model::Partition p;
    p.id = {{9}};
    for (uint8_t n = 1; n <= 3; n++) {
      auto& a = p.assignments.emplace_back();
      a.server = {"p" + std::to_string(n)};
      a.id = {{n}};
      a.state = model::AssignmentState::available;
    }
    map.replication = model::Replication::quorum;
    map.partitions.push_back(p);
    dir.self = {"p1"};
    dir.replicas.emplace_back().id = {p.id, p.assignments[0].id};
    dir.ends[p.id].lsn = {10};
  }
  RebuildPlan plan_with_p2_at(uint64_t lsn) const {
    IntactReplicas intact;
    intact[model::AssignmentId{{2}}].lsn = {lsn};
    return plan_rebuild(map, dir, intact);
  }

  model::Metadata map;
  StaleDirectory dir;
};

TEST_F(RebuildPlanTest, a_peer_that_lags_behind_the_stale_replica_is_no_source) {
  EXPECT_TRUE(plan_with_p2_at(9).discard.empty());
  EXPECT_EQ(plan_with_p2_at(9).missing.size(), 3U);
  const auto plan = plan_with_p2_at(10);
  EXPECT_EQ(plan.discard.size(), 1U);
  ASSERT_EQ(plan.create.size(), 1U);
  EXPECT_FALSE(plan.create[0].whole);
}

TEST_F(RebuildPlanTest, a_replica_is_kept_only_if_every_holder_is_accepted) {
  dir.accepted = {model::ServerId{"p1"}, model::ServerId{"p2"}};
  EXPECT_FALSE(plan_rebuild(map, dir, {}).missing.empty());
  dir.accepted.insert(model::ServerId{"p3"});
  const auto plan = plan_with_p2_at(10);  // p2 was accepted too, and started first
  EXPECT_TRUE(plan.missing.empty() && plan.discard.empty() && plan.create.empty());
}

TEST_F(RebuildPlanTest, an_unassigned_replica_is_not_discarded_without_a_source) {
  dir.self = {"p4"};
  EXPECT_TRUE(plan_rebuild(map, dir, {}).discard.empty());
  EXPECT_EQ(plan_with_p2_at(10).discard.size(), 1U);
  EXPECT_TRUE(plan_with_p2_at(10).create.empty());
}

TEST(Generation, only_an_older_or_forked_copy_is_behind) {
  const coord::Generation directory{5, 77};
  EXPECT_FALSE(directory.behind(directory));
  EXPECT_FALSE(directory.behind({4, 1}));  // crashed before publishing
  EXPECT_FALSE(directory.behind({}));      // the marker was lost
  EXPECT_TRUE(directory.behind({6, 77}));
  EXPECT_TRUE(directory.behind({5, 78}));
}

}  // namespace
}  // namespace cantle::partd
