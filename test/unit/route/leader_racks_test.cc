#include <gtest/gtest.h>

#include <algorithm>

#include "test/unit/route/cluster.h"

namespace cantle::route {
namespace {

TEST(LeaderRacks, every_partition_is_led_from_them_evenly_and_the_plan_is_stable) {
  for (const size_t racks : {2, 3, 4, 6})
    for (const std::string wanted : {"a", "a,b", "a,b,c", "a,b,c,d", "a,none"}) {
      SCOPED_TRACE(std::to_string(racks) + " racks, " + wanted);
      TestCluster c(12);
      for (size_t i = 0; i < 12; i++) c.servers[i].rack = std::string(1, "abcdxy"[i % racks]);
      c.commit(model::ops::SetOption{"leader_racks", wanted});
      EXPECT_EQ(c.plan({.repair_only = true}).moves, 0);
      const auto next = c.plan();
      std::vector<int64_t> leaders;
      for (const auto& load : next.servers) {
        if (wanted.contains(load.server.rack))
          leaders.push_back(load.planned_leaders);
        else
          EXPECT_EQ(load.planned_leaders, 0);
      }
      EXPECT_LE(std::ranges::max(leaders) - std::ranges::min(leaders), racks == 2 ? 6 : 1);
      c.commit(next.goals);
      EXPECT_TRUE(c.plan().goals.goals.empty());
      c.finish();
      EXPECT_TRUE(c.plan().goals.goals.empty());
      EXPECT_TRUE(c.plan({.repair_only = true}).goals.goals.empty());
    }
}

TEST(LeaderRacks, a_new_table_starts_there) {
  TestCluster c(5);
  for (auto& s : c.servers) s.rack = s.id.name;
  for (const uint32_t replicas : {1, 3}) {
    const auto rows = place_new_table(c.servers, 16, {.replicas = replicas, .leader_racks = {"p4"}}).value();
    for (const auto& row : rows) EXPECT_EQ(row.front().name, "p4");
  }
}

TEST(SlowServer, gets_replicas_only_as_a_last_resort) {
  TestCluster c(4);
  c.servers[0].verdict.slow = true;
  const auto in_new_table = [&] {
    const auto rows = place_new_table(c.servers, 16, {}).value();
    return std::ranges::count_if(rows, [&](const auto& row) { return std::ranges::count(row, c.servers[0].id) != 0; });
  };
  EXPECT_EQ(in_new_table(), 0);
  c.servers[1].rack = c.servers[2].rack = "shared";
  EXPECT_EQ(in_new_table(), 16);
  c.servers[1].rack.clear();

  c.servers[3].dead = true;
  EXPECT_EQ(in_new_table(), 16);
  c.add();
  EXPECT_EQ(c.plan().servers[0].planned_replicas, 45);
  c.servers.pop_back();
  c.commit(c.plan().goals);
  EXPECT_EQ(c.on("p1"), 60U);
  EXPECT_TRUE(c.plan().goals.goals.empty());
}

}  // namespace
}  // namespace cantle::route
