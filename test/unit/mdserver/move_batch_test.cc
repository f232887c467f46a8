#include "cmd/mdserver/meta/logic/move_batch.h"

#include <gtest/gtest.h>

#include "cmd/partd/quorum/logic/copy_throttle.h"
#include "test/unit/proto/driver_world.h"

namespace cantle::proto::test {
namespace {

std::vector<ServerId> numbered_servers(std::initializer_list<int> numbers) {
  std::vector<ServerId> out;
  for (const int n : numbers) out.push_back({"p" + std::to_string(n)});
  return out;
}

// A table whose partitions are all on p1, p2 and p3.
class GoalWorld : public DriverWorld {
 public:
  explicit GoalWorld(int partitions, model::Replication replication = model::Replication::push) {
    model::ops::CreateTable create{"t", map->table, model::Keyspace::range, replication, 3, {}, {}};
    const auto bound = [&](int i) { return i % partitions == 0 ? "" : std::to_string(1000 + i); };
    for (int i = 0; i < partitions; i++) {
      create.partitions.push_back({model::PartitionId::draw(random), {bound(i), bound(i + 1)}, {}});
      for (const auto& server : numbered_servers({1, 2, 3}))
        create.partitions.back().assignments.push_back({server, model::AssignmentId::draw(random)});
    }
    map.reset();
    must(create);
  }

  void aim(std::initializer_list<int> servers) {
    model::ops::SetGoals op{static_cast<uint32_t>(servers.size()), {}};
    for (const auto& p : map->partitions) op.goals.push_back({p.id, numbered_servers(servers)});
    must(op);
  }
  std::vector<model::Operation> batch() { return next_move_batch({world(), dead, {}, {}, hosts}, random); }
  size_t round() {
    const auto operations = batch();
    for (const auto& op : operations) must(op);
    return operations.size();
  }
  void leaders_act() {
    for (const auto& p : map->partitions) {
      auto& record = governments[p.id].government = {};
      record.txnseq = p.min_txnseq;
      for (const auto* a : model::should_vote(p)) record.voters.push_back({a->slot, a->server, a->id});
    }
  }
  // The number of rounds until all goals are reached.
  int converge() {
    int rounds = 0;
    for (; has_moves(*map) && rounds < 100; rounds++) {
      map->replication == model::Replication::push ? servers_act() : leaders_act();
      round();
    }
    return rounds;
  }

  std::set<ServerId> dead;
  std::map<ServerId, std::string> hosts;
};

TEST(MoveBatch, each_phase_takes_one_round_for_all_partitions) {
  for (const auto replication : {model::Replication::push, model::Replication::quorum}) {
    GoalWorld w(100, replication);
    EXPECT_EQ(w.map->format, 1U);
    w.aim({1, 2, 4});
    EXPECT_EQ(w.map->format, 2U);
    EXPECT_EQ(w.converge(), 3);
    for (const auto& p : w.map->partitions) EXPECT_EQ(model::settled_servers(p), numbered_servers({1, 2, 4}));
  }
}

TEST(MoveBatch, move_copies_also_limits_replacements_ordered_by_hand) {
  GoalWorld w(10, model::Replication::quorum);
  w.must(model::ops::SetOption{"move_copies", "3"});
  const auto before = w.map;
  for (const auto& p : before->partitions) w.must(model::draw_replace(p, p.assignments[2], {"p4"}, false, w.random));
  EXPECT_EQ(w.round(), 3U);
  EXPECT_EQ(w.round(), 0U);
  EXPECT_EQ(w.converge(), 4);
}

TEST(MoveBatch, no_step_towards_a_goal_puts_two_replicas_on_one_host) {
  GoalWorld w(1, model::Replication::quorum);
  w.hosts = {{{"p1"}, "a"}, {{"p2"}, "b"}, {{"p3"}, "c"}, {{"p4"}, "b"}, {{"p5"}, "a"}};
  w.aim({4, 5, 3});
  for (int i = 0; i < 10; i++) {
    w.leaders_act();
    w.round();
    std::set<std::string> hosts;
    for (const auto& id : model::settled_servers(*w.map->partitions.begin())) hosts.insert(w.hosts.at(id));
    ASSERT_EQ(hosts.size(), 3U);
  }
  EXPECT_FALSE(has_moves(*w.map));
}

// p1 and p4 are on host a, p2 and p5 on host b, and p3 on host c.
std::map<ServerId, std::string> two_servers_per_host() {
  return {{{"p1"}, "a"}, {{"p2"}, "b"}, {{"p3"}, "c"}, {{"p4"}, "a"}, {{"p5"}, "b"}};
}

TEST(MoveBatch, a_replica_waits_for_the_target_on_its_own_host) {
  for (const auto replication : {model::Replication::push, model::Replication::quorum}) {
    GoalWorld w(1, replication);
    w.hosts = two_servers_per_host();
    w.live.erase({"p4"});
    w.aim({4, 5, 3});
    w.converge();
    EXPECT_EQ(model::settled_servers(w.only()), numbered_servers({1, 5, 3}));
    w.live.insert({"p4"});
    w.converge();
    EXPECT_EQ(model::settled_servers(w.only()), numbered_servers({4, 5, 3}));
  }
}

TEST(MoveBatch, a_dead_replica_waits_for_the_target_in_its_own_rack) {
  GoalWorld w(1, model::Replication::quorum);
  w.live.erase({"p1"});
  w.live.erase({"p4"});
  w.aim({4, 5, 3});
  EXPECT_TRUE(next_move_batch({w.world(), {{"p1"}}, two_servers_per_host()}, w.random).empty());
}

TEST(MoveBatch, a_move_that_would_crowd_a_host_is_cancelled_before_its_copy_starts) {
  GoalWorld w(1, model::Replication::quorum);
  w.aim({5, 4, 3});
  w.round();
  ASSERT_EQ(find_assignment(w.only(), ServerId{"p5"})->slot, find_assignment(w.only(), ServerId{"p1"})->slot);
  w.hosts = two_servers_per_host();
  w.converge();
  EXPECT_EQ(w.commits["CANCEL_MOVE"], 1);
  EXPECT_EQ(model::settled_servers(w.only()), numbered_servers({4, 5, 3}));
}

TEST(MoveBatch, only_a_small_batch_waits_to_grow) {
  GoalWorld w(100);
  w.aim({1, 2, 4});
  w.round();
  EXPECT_GT(batch_delay(*w.map, 3).count(), 0);
  EXPECT_EQ(batch_delay(*w.map, 100).count(), 0);
}

TEST(MoveBatch, s58_a_dead_replica_is_replaced_first) {
  GoalWorld w(1);
  w.live.erase({"p3"});
  w.dead.insert({"p3"});
  w.aim({1, 4, 5});
  w.round();
  ASSERT_EQ(w.only().moves.size(), 1U);
  EXPECT_TRUE(w.only().moves[0].from_dead);
  EXPECT_EQ(find_assignment(w.only(), w.only().moves[0].from)->server.name, "p3");
}

TEST(MoveBatch, a_copy_without_enough_sources_does_not_hold_up_other_repairs) {
  GoalWorld w(2);
  w.must(model::ops::SetOption{"move_copies", "1"});
  const auto stuck = w.map->partitions[0].id, other = w.map->partitions[1].id;
  w.must(model::ops::SetGoals{0, {{other, numbered_servers({1, 2, 5})}}});
  w.converge();
  w.dead = {{"p2"}, {"p3"}};
  for (const auto& server : w.dead) w.live.erase(server);
  w.must(model::ops::SetGoals{0, {{stuck, numbered_servers({1, 4, 5})}, {other, numbered_servers({1, 4, 5})}}});
  w.converge();
  EXPECT_FALSE(w.map->find(stuck)->moves.empty());
  EXPECT_EQ(model::settled_servers(*w.map->find(other)), numbered_servers({1, 4, 5}));
}

TEST(MoveBatch, a_new_goal_keeps_the_copies_it_wants_and_cancels_the_others) {
  for (const int second : {4, 2}) {
    GoalWorld w(1);
    w.aim({1, 2, 4});
    w.round();
    w.aim({1, second, 5});
    w.converge();
    EXPECT_FALSE(has_moves(*w.map));
    EXPECT_EQ(w.commits["START_MOVE"], 2);
    EXPECT_EQ(w.commits["CANCEL_MOVE"], second == 4 ? 0 : 1);
  }
}

TEST(MoveBatch, a_move_decided_for_an_older_goal_is_refused) {
  GoalWorld w(1);
  w.aim({1, 2, 4});
  const auto stale = w.batch();
  w.aim({1, 2, 3});
  EXPECT_EQ(w.commit(stale.at(0)).error().detail, "goal");
}

TEST(MoveBatch, a_replacement_by_hand_amends_the_goal) {
  GoalWorld w(1);
  w.aim({1, 2, 4});
  w.replace({"p1"}, {"p5"}, false);
  w.converge();
  EXPECT_EQ(model::settled_servers(w.only()), numbered_servers({5, 2, 4}));
}

TEST(MoveBatch, a_quorum_table_grows_and_shrinks_one_voter_at_a_time) {
  GoalWorld w(1, model::Replication::quorum);
  w.aim({1, 2, 3, 4, 5});
  EXPECT_EQ(w.converge(), 2 * 3);
  w.aim({5});
  EXPECT_EQ(w.converge(), 4 * 3);
  EXPECT_EQ(model::settled_servers(w.only()), numbered_servers({5}));
}

TEST(MoveBatch, no_replica_is_removed_if_the_rest_has_no_live_majority) {
  GoalWorld w(1, model::Replication::quorum);
  w.live.erase({"p1"});
  w.aim({1});
  EXPECT_EQ(w.round(), 0U);
}

TEST(MoveBatch, survivors_finish_the_removal_of_a_push_replica_that_dies) {
  GoalWorld w(1);
  w.aim({1, 2});
  w.converge();
  w.live.erase({"p3"});
  w.dead.insert({"p3"});
  w.converge();
  ASSERT_EQ(w.only().moves.size(), 1U);
  EXPECT_TRUE(w.only().moves.front().from_dead);
}

TEST(MoveBatch, a_filled_target_that_is_down_does_not_replace_its_source) {
  for (const auto replication : {model::Replication::push, model::Replication::quorum}) {
    GoalWorld w(1, replication);
    const auto fill = [&] { replication == model::Replication::push ? w.servers_act() : w.leaders_act(); };
    w.aim({1, 2, 4});
    for (int phase = 0; phase < 2; phase++) {
      ASSERT_EQ(w.round(), 1u);
      fill();
    }
    w.live.erase({"p4"});
    EXPECT_TRUE(w.batch().empty());
    w.dead.insert({"p4"});
    w.converge();
    EXPECT_TRUE(w.only().moves.empty());
    EXPECT_EQ(model::settled_servers(w.only()), numbered_servers({1, 2, 3}));
  }
}

TEST(MoveBatch, s55_invalid_goals_are_refused) {
  GoalWorld w(2);
  const auto rule = [&](uint32_t replicas, std::initializer_list<int> servers) {
    const auto status = w.commit(model::ops::SetGoals{replicas, {{w.only().id, numbered_servers(servers)}}});
    return status ? "" : status.error().detail;
  };
  EXPECT_EQ(rule(0, {1, 4, 4}), "goal");
  EXPECT_EQ(rule(0, {1, 4}), "goal");
  EXPECT_EQ(rule(2, {1, 4}), "slot");  // the other partition has no goal
}

TEST(CopyThrottle, holds_the_rate_whatever_part_of_a_grant_is_used) {
  constexpr double kRate = 100000;
  for (const size_t used : {500, 10000, 30000}) {
    CopyThrottle throttle;
    size_t sent = 0;
    for (int ms = 0; ms < 10000; ms++)
      while (const auto grant = throttle.take({}, uint64_t{100000}, 1 << 20, {std::chrono::milliseconds(ms)})) {
        throttle.settle(*grant, used);
        sent += used;
      }
    EXPECT_NEAR(static_cast<double>(sent), 10 * kRate, 0.4 * kRate);
  }
}

}  // namespace
}  // namespace cantle::proto::test
