// A partition that has had more elections than its epoch list holds. ELECTIONS=n sets their number.
#include <cstdint>
#include <cstdlib>
#include <string>

#include "cmd/partd/engine/log/quorum_logs.h"
#include "lib/control/coord/ring.h"
#include "test/sim/quorum/quorum_scenario.h"

namespace cantle::sim {
namespace {

class QuorumAging : public QuorumScenario {
 protected:
  QuorumAging() { world.engine.retention_bytes = 16 << 20; }  // the default would fill a simulated disk

  // Removes the leader from its record. After a resignation it would not stand again for five seconds.
  void hold_election() {
    const auto table = QuorumWorld::distribution(0);
    const auto path = world.layout.government(table, world.partition(0).region);
    auto record = *coord::parse_government(*world.coord.value(path));
    record.leader = {};
    const auto bell = world.layout.bell(table);
    for (const auto& ring : children_of(world.coord.tree(), bell))
      world.coord.change_now({coord::OpRemove{bell + "/" + ring}});
    world.coord.change_now(
        {coord::OpSet{path, coord::government_text(record)},
         coord::OpCreate{world.layout.ring_prefix(table), coord::ring_line(world.partition(0).region),
                         coord::CreateMode::persistent_sequential}});
    const auto replaced = [&] {
      leader = world.leader(0);
      return leader != nullptr && leader->node->replica(0)->log().end().epoch > record.epoch;
    };
    ASSERT_TRUE(world.wait(replaced, 15s)) << world.violated() << world.describe();
  }

  void age(uint64_t elections) {
    for (uint64_t i = 0; i < elections; i++) {
      ASSERT_NO_FATAL_FAILURE(hold_election());
      if (i % 100 != 99) continue;
      const auto written = sent(*leader, put("k9", std::to_string(i)));
      ASSERT_TRUE(written) << "after election " << i << ": " << to_string(written.error());
      const size_t limit = world.engine.epochs_kept + 64;  // pruning lags by about a second
      ASSERT_LE(leader->node->replica(0)->log().epochs().size(), limit);
      ASSERT_LE(leader->node->engine().quorum_logs().state(world.partition_id(0))->epochs.size(), limit);
    }
    ASSERT_TRUE(sent(*leader, put("k9", "last")));
  }
};

TEST_F(QuorumAging, a_replica_that_missed_every_election_rejoins) {
  ASSERT_TRUE(sent(*leader, put("k9", "first")));
  Answer lost;
  ASSERT_NO_FATAL_FAILURE(has_alone(put("k8", "uncommitted"), &lost));
  auto& absent = *leader;
  ASSERT_NE(leader = new_leader(), nullptr);
  world.kill(absent);
  world.network.heal();

  const char* elections = std::getenv("ELECTIONS");
  ASSERT_NO_FATAL_FAILURE(age(elections != nullptr ? std::stoull(elections) : 400));
  world.start(absent);
  ASSERT_TRUE(world.wait([&] { return shows_all(absent); }, 15s)) << world.violated() << world.describe();
  EXPECT_EQ(absent.rebuilt, 1U);
  EXPECT_EQ(read(absent, "k9"), "last");
  EXPECT_EQ(read(absent, "k8"), std::nullopt);

  world.kill(*leader);
  ASSERT_NE(leader = new_leader(), nullptr);
  EXPECT_TRUE(sent(*leader, put("k9", "needs its vote")));
}

TEST_F(QuorumAging, a_replica_that_missed_every_election_completes_a_majority) {
  auto& absent = *followers().first;
  ASSERT_TRUE(sent(*leader, put("k9", "first")));
  ASSERT_TRUE(shows(absent, "k9", "first", 2s));
  model::QuorumLend request;
  request.end = absent.node->replica(0)->log().end();
  request.epochs = absent.node->replica(0)->log().epochs();
  world.kill(absent);
  ASSERT_NO_FATAL_FAILURE(age(400));
  all([&](QuorumHost& host) {
    if (&host != leader) world.kill(host);
  });
  ASSERT_TRUE(world.wait([&] { return !elected(*leader); }, 5s));
  world.start(absent);
  const auto refuses_to_lend = [&] {
    request.promise = leader->node->replica(0)->election().promise();
    const auto common = leader->node->replica(0)->may_lend(request);
    return !common && common.error().code == base::Code::not_found;
  };
  EXPECT_TRUE(world.wait(refuses_to_lend, 15s));
  ASSERT_NE(any_leader(), nullptr);
  EXPECT_TRUE(shows(absent, "k9", "last", 5s));
}

}  // namespace
}  // namespace cantle::sim
