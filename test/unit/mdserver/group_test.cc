#include "lib/control/route/group.h"

#include <gtest/gtest.h>

#include "cmd/mdserver/meta/logic/move_batch.h"
#include "cmd/splitter/logic/auto_split.h"
#include "lib/control/route/goals.h"
#include "test/support/bucket_table.h"

namespace cantle::route {
namespace {

using test::BucketTable;

struct GroupRig {
  explicit GroupRig(uint64_t seed, uint32_t buckets = 2)
      : random(seed + 100), primary(buckets, {{"group", "g"}, {"group_rank", "9"}}) {}

  std::vector<model::Operation> step() { return next_group_step(*primary.map, *secondary.map, live, random); }

  // Takes each operation of the table one step further, with this probability.
  void advance(BucketTable& table, double chance) {
    proto::MoveView view;
    view.world.map = table.map;
    view.world.live = live;
    for (const auto& server : live) view.world.observed[server] = table.map->txnseq;
    auto operations = proto::next_move_batch(view, random);
    for (const auto& p : table.map->partitions) {
      for (const auto& a : p.assignments)
        if (a.state == model::AssignmentState::initializing)
          operations.emplace_back(model::ops::MarkAvailable{a.id, a.server});
      for (const auto& move : p.moves)  // as the leaving replica does once it has sent its records
        if (move.removes()) operations.emplace_back(model::ops::FinalizeMove{p.id, move.attempt});
      std::vector<model::AssignmentId> ready;
      if (p.split) {
        for (const auto* child : {&p.split->low, &p.split->high})
          for (const auto& a : child->assignments) ready.push_back(a.id);
        operations.emplace_back(model::ops::Initialize{p.id, p.split->attempt});
        operations.emplace_back(model::ops::FinalizeSplit{p.id, p.split->attempt, ready});
      } else if (p.merge) {
        for (const auto& a : p.merge->target.assignments) ready.push_back(a.id);
        operations.emplace_back(model::ops::FinalizeMerge{p.merge->attempt, p.merge->low, p.merge->high, ready});
      }
    }
    for (const auto& op : operations)
      if (random.chance(chance)) table.apply(op);
  }

  void change(BucketTable& table) {
    const auto map = table.map;
    const auto& p = map->partitions[random.below(map->partitions.size())];
    if (random.chance(0.35)) {
      table.apply(model::draw_split(p, model::bucket_split_point(p.interval).value_or(""), {}, {}, random));
    } else if (random.chance(0.7)) {
      table.apply(model::draw_merge(p, *map->find(p.interval.end), random));
    } else {
      model::ops::SetGoals op{random.chance(0.3) ? static_cast<uint32_t>(2 + random.below(3)) : map->replicas, {}};
      ServerIds servers(live.begin(), live.end());
      while (servers.size() > op.replicas)
        servers.erase(servers.begin() + static_cast<int>(random.below(servers.size())));
      for (const auto& q : map->partitions)
        if (q.id == p.id || op.replicas != map->replicas) op.goals.push_back({q.id, servers});
      table.apply(op);
    }
  }

  static auto layout(const BucketTable& table) {
    std::map<std::string, std::set<std::string>> servers;
    for (const auto& p : table.map->partitions)
      for (const auto& a : p.assignments) servers[base::to_hex(p.interval.begin)].insert(a.server.name);
    return servers;
  }

  base::SeededRandom random;
  BucketTable primary, secondary{2, {{"group", "g"}, {"group_rank", "10"}}};
  std::set<model::ServerId> live{{"p1"}, {"p2"}, {"p3"}, {"p4"}, {"p5"}};
};

TEST(Group, a_secondary_reaches_the_layout_despite_lost_and_late_steps) {
  for (uint64_t seed = 0; seed < 40; seed++) {
    GroupRig rig(seed);
    std::vector<model::Operation> late;
    for (int i = 0; i < 90; i++) {
      const bool calm = i >= 40;
      if (!calm) rig.change(rig.random.chance(0.9) ? rig.primary : rig.secondary);
      rig.advance(rig.primary, calm ? 1 : 0.8);
      rig.advance(rig.secondary, calm ? 1 : 0.5);
      if (calm || rig.random.chance(0.4)) {
        for (const auto& op : rig.step()) ASSERT_TRUE(rig.secondary.apply(op)) << seed << ": " << model::to_string(op);
      } else {
        for (const auto& op : std::exchange(late, rig.step())) rig.secondary.apply(op);
      }
    }
    EXPECT_EQ(GroupRig::layout(rig.secondary), GroupRig::layout(rig.primary)) << seed;
    EXPECT_EQ(partitions_behind(*rig.primary.map, *rig.secondary.map), 0U) << seed;
    EXPECT_TRUE(rig.step().empty()) << seed;
  }
}

TEST(Group, a_split_is_copied_only_once_it_is_final_and_a_majority_is_live) {
  GroupRig rig(1);
  rig.primary.begin_split(rig.primary.map->partitions.front().id);
  EXPECT_TRUE(rig.step().empty());
  rig.advance(rig.primary, 1);
  EXPECT_EQ(rig.step().size(), 1U);
  EXPECT_EQ(partitions_behind(*rig.primary.map, *rig.secondary.map), 1U);
  EXPECT_EQ(partitions_behind(*rig.primary.map, *rig.secondary.map, rig.primary.map->partitions.back().interval), 0U);
  rig.live = {{"p1"}};
  EXPECT_TRUE(rig.step().empty());
}

TEST(Group, concurrent_splits_are_limited) {
  GroupRig rig(1, 64);
  rig.secondary = BucketTable(32);
  const auto first = rig.step();
  EXPECT_EQ(first.size(), kGroupReshapesMax);
  for (const auto& op : first) rig.secondary.apply(op);
  EXPECT_TRUE(rig.step().empty());
}

TEST(Group, the_lowest_rank_that_is_not_dropped_is_the_primary) {
  GroupRig rig(1);
  EXPECT_EQ(rig.primary.map->format, 4U);
  const auto all = [&] { return Maps{BucketTable(1).map, rig.secondary.map, rig.primary.map}; };
  EXPECT_EQ(primary_of(*rig.secondary.map, all()), rig.primary.map.get());
  EXPECT_EQ(primary_of(*rig.primary.map, all()), nullptr);
  rig.primary.apply(model::ops::DropTable{true});
  EXPECT_EQ(primary_of(*rig.secondary.map, all()), nullptr);
}

TEST(Group, loads_are_summed_only_where_the_tables_are_aligned) {
  GroupRig rig(1);
  rig.secondary.split(rig.secondary.map->partitions.back().id);
  const auto measure = [](const BucketTable& table, uint64_t n) {
    proto::auto_split::Measured measured{{}, table.map, {}};
    for (const auto& p : table.map->partitions)
      for (const auto& a : p.assignments) measured.replicas[a.id] = {n, n, {n}};
    return measured;
  };
  auto sum = measure(rig.primary, 1);
  add_secondary(sum, measure(rig.secondary, 10));
  EXPECT_EQ(sum.replicas.size(), 3U);
  EXPECT_EQ(sum.replicas.at(rig.primary.map->partitions.front().assignments.front().id).bytes, 11U);
}

}  // namespace
}  // namespace cantle::route
