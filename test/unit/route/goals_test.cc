#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "test/unit/route/cluster.h"

namespace cantle::route {
namespace {

TEST(Goals, an_arrival_is_planned_once_whatever_the_order_of_the_servers) {
  for (const auto kind : {model::Replication::push, model::Replication::quorum}) {
    TestCluster c(3, kind);
    EXPECT_TRUE(c.plan().goals.goals.empty());
    c.add();
    const auto next = c.plan();
    EXPECT_EQ(next.moves, 45);
    EXPECT_EQ(next.minimum, 45);
    for (const auto& load : next.servers) EXPECT_EQ(load.planned_leaders, kind == model::Replication::quorum ? 15 : 0);
    std::reverse(c.servers.begin(), c.servers.end());
    EXPECT_EQ(c.plan().goals, next.goals);
    c.commit(next.goals);
    EXPECT_TRUE(c.plan().goals.goals.empty());
    EXPECT_EQ(c.plan().moves, 45);
    c.finish();
    EXPECT_TRUE(c.plan().changes.empty());
  }
}

TEST(Goals, a_second_arrival_abandons_the_target_and_reuses_copies_in_progress) {
  TestCluster c(3);
  c.add();
  const auto first = c.map.partitions.front();
  c.commit(model::draw_replace(first, first.assignments[0], {"p4"}, false, c.random));
  c.commit(c.plan().goals);
  c.add();
  EXPECT_EQ(c.plan().moves, 72);
  c.commit(c.plan().goals);
  const auto target = target_servers(c.map.partitions.front());
  EXPECT_EQ(std::count(target.begin(), target.end(), model::ServerId{"p4"}), 1);
  EXPECT_EQ(c.on("p5"), 36U);
}

TEST(Goals, cancelling_and_losing_the_new_server_both_restore_the_old_table) {
  for (const bool cancel : {true, false}) {
    TestCluster c(3);
    c.add();
    c.commit(c.plan().goals);
    c.servers[3].dead = true;
    c.commit(cancel ? cancel_goals(c.map).value() : c.plan({.repair_only = true}).goals);
    EXPECT_EQ(c.on("p4"), 0U);
    EXPECT_EQ(stored_plan(c.map, c.servers).moves, 0);
  }
}

TEST(Goals, one_reserve_from_the_same_rack_takes_all_of_a_dead_servers_replicas) {
  TestCluster c(4);
  c.add().reserve = true;
  c.add().reserve = true;
  c.servers[1].rack = c.servers[5].rack = "b";
  EXPECT_TRUE(c.plan().changes.empty());
  c.servers[1].dead = true;
  c.commit(c.plan().goals);
  EXPECT_EQ(c.on("p5"), 0U);
  EXPECT_EQ(c.on("p6"), 45U);
  EXPECT_TRUE(c.plan().goals.goals.empty());
}

TEST(Goals, replicas_stay_without_a_destination_or_a_live_majority) {
  TestCluster c(3);
  c.servers[0].dead = true;
  EXPECT_EQ(c.plan().moves, 0);
  EXPECT_NE(c.plan().blocked.find("needs 3 servers but only 2"), std::string::npos);
  c.add();
  c.servers[0].live = c.servers[1].live = false;
  EXPECT_TRUE(c.plan().goals.goals.empty());
  EXPECT_NE(c.plan().blocked.find("too few live replicas"), std::string::npos);
}

TEST(Goals, a_new_replica_count_names_every_partition_or_is_refused) {
  TestCluster c(5);
  EXPECT_EQ(plan_table(c.map, c.servers, {.replicas = 4}).error().code, base::Code::invalid);
  EXPECT_EQ(plan_table(c.map, c.servers, {.replicas = 7}).error().code, base::Code::conflict);
  EXPECT_EQ(c.plan({.replicas = 1}).moves, 0);
  EXPECT_EQ(c.plan({.replicas = 5}).moves, 120);
  c.commit(c.plan({.replicas = 5}).goals);
  EXPECT_TRUE(c.plan().goals.goals.empty());
  EXPECT_FALSE(cancel_goals(c.map));
  EXPECT_EQ(c.plan({.replicas = 3}).moves, 0);
}

// Adds `count` servers to p1 to p3. Server pN is on host N % 3.
TestCluster on_three_hosts(int count) {
  TestCluster c(3);
  for (int i = 0; i < count; ++i) c.add();
  for (auto& s : c.servers) s.host = "h" + std::to_string(s.number % 3);
  return c;
}

size_t crowded_targets(const TestCluster& c) {
  return std::count_if(c.map.partitions.begin(), c.map.partitions.end(), [](const model::Partition& p) {
    std::set<int> hosts;
    for (const auto& id : target_servers(p)) hosts.insert(std::stoi(id.name.substr(1)) % 3);
    return hosts.size() < 3;
  });
}

TEST(Goals, a_drain_waits_for_an_empty_server_that_is_down_rather_than_crowd_a_host) {
  auto c = on_three_hosts(3);
  c.servers[0].drain = true;
  c.servers[3].live = false;
  const auto waiting = c.plan({.repair_only = true});
  EXPECT_EQ(waiting.moves, 0);
  EXPECT_NE(waiting.blocked.find("too many replicas on one host"), std::string::npos);
  c.servers[3].live = true;
  c.commit(c.plan({.repair_only = true}).goals);
  EXPECT_EQ(c.on("p4"), 60U);
}

TEST(Goals, a_repair_that_crowds_a_host_is_dropped_when_the_dead_host_returns) {
  auto c = on_three_hosts(3);
  c.servers[0].dead = true;
  c.servers[0].live = c.servers[3].live = false;
  c.commit(c.plan({.repair_only = true}).goals);
  EXPECT_EQ(crowded_targets(c), 60U);
  c.servers[0].dead = false;
  c.servers[0].live = c.servers[3].live = true;
  c.commit(c.plan({.repair_only = true}).goals);
  EXPECT_EQ(crowded_targets(c), 0U);
}

TEST(Goals, a_copy_in_progress_on_the_same_host_does_not_stand_in_for_a_lost_replica) {
  for (const auto leaves : {&Server::dead, &Server::drain}) {
    auto c = on_three_hosts(3);
    const auto first = c.map.partitions.front();
    c.commit(model::draw_replace(first, *find_assignment(first, model::ServerId{"p1"}), {"p4"}, false, c.random));
    c.servers[2].*leaves = true;
    const auto repair = c.plan({.repair_only = true});
    EXPECT_EQ(repair.blocked, "");
    c.commit(repair.goals);
    EXPECT_EQ(c.on("p6"), 60U);
    EXPECT_EQ(crowded_targets(c), 0U);
  }
}

}  // namespace
}  // namespace cantle::route
