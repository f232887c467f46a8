// Push tables that collect tombstones after one second, under every fault (push_world.h).
#include <gtest/gtest.h>

#include "test/sim/push/push_world.h"
#include "test/sim/scenario.h"

namespace cantle::sim {
namespace {

Verdict run_collecting(uint64_t seed) {
  Scheduler dice(seed);
  Chaos chaos = seed % 2 == 0 ? Chaos::draw(dice.random()) : Chaos::draw_merges(dice.random());
  chaos.tables = false;
  chaos.lasts *= 3;
  chaos.every_max = 2s;  // a round needs a moment with all replicas up
  Load load;
  load.keys = 40;
  load.del = 0.4;
  load.think_max = 200ms;
  PushWorld world(seed, chaos, load);
  auto& cluster = world.cluster();
  cluster.scheduler.after(1ms, [&] {
    const model::ops::SetOption grace{"tombstone_grace", "1"};
    if (const auto set = cluster.maps.change({"t", model::ChangeId::draw(dice.random()), {grace}}); !set)
      world.checks().fail(to_string(set.error()));
  });
  std::function<void()> watch = [&] {
    world.checks().note_tombstones();
    cluster.scheduler.after(100ms, watch);
  };
  watch();
  world.unsettled = [&] { return world.checks().note_tombstones() == 0 ? "" : "tombstones are not collected"; };
  return world.run();
}
const Simulation collecting("push_tombstones", run_collecting);

TEST(SimPush, tombstones_are_collected_and_no_deleted_key_returns) {
  run_seeds("push_tombstones", 200, run_collecting);
}

TEST(SimPush, a_collection_round_fetches_a_record_that_replication_does_not_deliver) {
  Scenario s(1);
  auto& cluster = s.world.cluster();
  cluster.kill_push(s.world.host("p1"));
  for (const auto* peer : {"p2", "p3"}) cluster.network.cut_both("p1", peer);
  const auto written = s.write("p1", "only on p1", model::Level::one);
  ASSERT_TRUE(written);
  s.run(10s);
  cluster.network.heal();
  s.world.client().remove("p2", "t", "deleted", model::Level::majority);
  s.run(5s);
  ASSERT_EQ(s.world.checks().note_tombstones(), 3U);
  ASSERT_TRUE(s.held("p2", "only on p1").none());

  const model::ops::SetOption grace{"tombstone_grace", "1"};
  ASSERT_TRUE(cluster.maps.change({"t", model::ChangeId::draw(cluster.scheduler.random()), {grace}}));
  s.run(10s);
  EXPECT_EQ(s.world.checks().note_tombstones(), 0U);
  for (const auto* peer : {"p2", "p3"}) EXPECT_EQ(s.held(peer, "only on p1"), written->version);
  s.settle();
}

// A serving peer makes the new replica discard its old records, but the parent's stream would still count as complete.
TEST(SimPush, a_new_replica_takes_no_records_from_a_split_parent_before_a_peer_has_verified_it) {
  Scenario s(1);
  auto& network = s.world.cluster().network;
  ASSERT_TRUE(s.write("p1", "k", model::Level::all));
  s.kill("p4");
  s.split("m", {"p4", "p2", "p3"}, {});
  ASSERT_TRUE(s.world.wait([&] { return s.map()->partitions.size() == 2; }, 30s));
  for (const auto* peer : {"p2", "p3"}) network.cut_both("p4", peer);
  s.start("p4");
  s.run(20s);
  EXPECT_TRUE(s.held("p4", "k").none());
  network.heal();
  s.settle();
  EXPECT_FALSE(s.held("p4", "k").none());
}

}  // namespace
}  // namespace cantle::sim
