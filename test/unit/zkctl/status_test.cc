#include <gtest/gtest.h>

#include <algorithm>

#include "cmd/zkctl/hosts/host_groups.h"
#include "cmd/zkctl/hosts/writable.h"
#include "cmd/zkctl/problems.h"

namespace cantle::zkctl {
namespace {

model::Metadata one_partition_on_p1_to_p3(const std::string& name) {
  model::Partition partition;
  for (uint32_t slot = 0; slot < 3; ++slot)
    partition.assignments.push_back(
        {{"p" + std::to_string(slot + 1)}, {}, slot, model::AssignmentState::available, {}, {}});
  model::Metadata map;
  map.name = name;
  map.partitions.push_back(partition);
  return map;
}

// p2 is down, and every table has a replica on it.
class DeadServer : public testing::Test {
 protected:
  DeadServer() {
    for (const std::string id : {"m1", "p1", "p2", "p3"}) {
      auto& node = o_.nodes[{id}];
      node.id = {id};
      node.info.emplace().role = id == "m1" ? coord::Role::mdserver : coord::Role::partd;
      if (id != "p2") node.active.emplace().role = node.info->role;
    }
  }

  TableSummary& add_table(const std::string& name) {
    auto& t = o_.tables.emplace_back();
    t.entry.name = name;
    t.entry.config.emplace().metadata_servers = {{"m1"}};
    t.map = std::make_shared<const model::Metadata>(one_partition_on_p1_to_p3(name));
    t.short_of_replica = 1;
    t.not_replaced = {{"p2"}};
    return t;
  }

  std::vector<Cause> causes() {
    o_.problems.clear();
    find_problems(o_);
    return group_problems(o_)[""];
  }

  Overview o_;
};

TEST_F(DeadServer, thousands_of_tables_take_one_line) {
  for (int i = 0; i < 3000; ++i) add_table("t" + std::to_string(i));
  const auto shown = causes();
  ASSERT_EQ(shown.size(), 1U);
  EXPECT_EQ(shown[0].effects,
            std::vector<std::string>{"tables missing a replica: t0, t1, t2, t3, t4, t5, t6, t7, t8, t9 and 2990 more"});
  EXPECT_EQ(shown[0].tables.size(), 3000U);
  EXPECT_EQ(o_.problems.size(), 3001U);
}

TEST_F(DeadServer, a_partition_that_lacks_only_a_leader_has_not_lost_its_majority) {
  auto& t = add_table("electing");
  t.short_of_majority = t.without_leader = 1;
  t.why_no_leader = {"it has no leader", "p2 is down"};
  causes();
  EXPECT_EQ(std::ranges::count(o_.problems, "no-majority", &Problem::kind), 0);
  EXPECT_EQ(std::ranges::count(o_.problems, "table electing: 1 partition without a leader: p2 is down", &Problem::text),
            1);
  EXPECT_STREQ(table_state(t), "no leader");
}

TEST_F(DeadServer, a_table_without_a_majority_keeps_its_problems) {
  add_table("mild");
  auto& lost = add_table("lost");
  lost.short_of_majority = 1;
  lost.majority_needs = {{"p2"}};
  const auto shown = causes();
  ASSERT_EQ(shown.size(), 3U);
  EXPECT_EQ(shown[0].tables, std::set<std::string>{"mild"});
  EXPECT_EQ(shown[1].problem.kind, "no-majority");
}

TEST_F(DeadServer, the_fix_follows_the_replacement) {
  auto& table = add_table("t");
  EXPECT_TRUE(causes().at(0).problem.fix.ends_with("zkctl node replace p2 NEW"));
  auto& spare = o_.nodes[{"p4"}] = o_.nodes.at({"p1"});
  spare.id = {"p4"};
  EXPECT_TRUE(causes().at(0).problem.fix.ends_with("zkctl node dead p2"));
  o_.nodes.at({"p2"}).info->dead = true;
  table.not_replaced.clear();
  const auto shown = causes();
  ASSERT_EQ(shown.size(), 1U);
  EXPECT_EQ(shown[0].problem.kind, "dead");
  EXPECT_TRUE(shown[0].problem.fix.starts_with("wait"));
}

TEST(Writable, only_followers_that_answer_have_room_and_vote_are_counted) {
  Partds partds;
  auto& leader = partds[{"p1"}]->tables.emplace_back().partitions.emplace_back().quorum.emplace();
  for (const char* id : {"down", "silent", "full", "learner", "voter"})
    leader.replicas.push_back({{id}, "joined", {}, ""});
  partds[{"silent"}] = base::fail(base::Code::unavailable, "timed out");
  partds[{"full"}]->verdict.disk_full = true;
  partds[{"learner"}] = partds[{"voter"}] = model::StatusReply{};
  proto::World world;
  for (const char* id : {"p1", "down", "silent", "full", "voter"})
    world.governments[{}].government.voters.emplace_back().server = {id};
  drop_unusable_followers(partds, world);
  ASSERT_EQ(leader.replicas.size(), 1U);
  EXPECT_EQ(leader.replicas[0].server.name, "voter");
}

TEST(Writable, a_fence_or_a_split_marker_blocks_a_healthy_partition) {
  proto::World world;
  world.map = std::make_shared<const model::Metadata>(one_partition_on_p1_to_p3("t"));
  std::vector<Reach> reach(1);
  reach[0].writes = model::Level::majority;
  EXPECT_EQ(write_obstacle(world, {}, reach, false), "");
  EXPECT_TRUE(write_obstacle(world, {}, reach, true).starts_with("table t is fenced"));
  world.governments[{}].government.cut.emplace();
  EXPECT_TRUE(write_obstacle(world, {}, reach, false).ends_with("a split or merge has paused its writes"));
}

}  // namespace
}  // namespace cantle::zkctl
