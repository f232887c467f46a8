// Scenarios for request forwarding, request parking and leadership transfer at shutdown.
#include "test/sim/quorum/quorum_scenario.h"

namespace cantle::sim {
namespace {

using base::Code;

class QuorumRouting : public QuorumScenario {
 protected:
  QuorumRouting() : QuorumScenario(with_spare()) {}
  static QuorumChaos with_spare() {
    auto c = quiet();
    c.spares = 1;
    return c;
  }
  void SetUp() override {
    QuorumScenario::SetUp();
    world.scheduler.run_for(1s);  // every server has the map and its connections
  }
  QuorumWrite forwardable() {
    auto write = incr("n9", 1);
    write.hop = true;
    write.within_ms = 2500;
    return write;
  }
};

TEST_F(QuorumRouting, every_server_forwards_a_write_if_the_client_allows_it) {
  for (const auto& host : world.hosts) EXPECT_TRUE(sent(*host, forwardable())) << host->id.name;
  const auto at_follower = sent(*followers().first, incr("n9", 1)), at_spare = sent(*world.hosts[3], incr("n9", 1));
  ASSERT_FALSE(at_follower || at_spare);
  EXPECT_EQ(at_follower.error().code, Code::not_leader);
  EXPECT_EQ(at_follower.error().detail, leader->id.name);
  EXPECT_EQ(at_spare.error().code, Code::stale_route);
  EXPECT_EQ(read(*leader, "n9"), "4");
}

TEST_F(QuorumRouting, writes_are_parked_until_a_new_leader_is_elected) {
  world.kill(*leader);
  world.scheduler.run_for(10ms);
  Answer one, two;
  send(*followers().first, forwardable(), &one);
  send(*followers().second, forwardable(), &two);
  ASSERT_TRUE(world.wait([&] { return one && two; }, 2s));
  EXPECT_TRUE(told_yes(one) && told_yes(two));
  EXPECT_EQ(read(*any_leader(), "n9"), "2");
}

TEST_F(QuorumRouting, a_parked_write_is_refused_if_no_leader_is_elected) {
  world.kill(*leader);
  world.kill(*followers().first);
  world.scheduler.run_for(10ms);
  const auto began = world.scheduler.now();
  const auto answer = sent(*followers().second, forwardable());
  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error().code, Code::not_leader);
  EXPECT_GT(world.scheduler.now() - began, 1s);
}

TEST_F(QuorumRouting, a_write_that_names_a_newer_map_waits_for_it) {
  leader->hears_maps = false;
  ASSERT_TRUE(world.commit(0, model::ops::SetOption{"pipeline", "star"}));
  auto write = forwardable();
  write.txnseq = world.map(0)->txnseq;
  Answer answer;
  send(*leader, write, &answer);
  EXPECT_FALSE(world.wait([&] { return answer.has_value(); }, 200ms));
  leader->hears_maps = true;
  EXPECT_TRUE(world.wait([&] { return told_yes(answer); }, 2s));
}

TEST_F(QuorumRouting, a_leader_that_shuts_down_finishes_its_writes_and_transfers_leadership) {
  Answer answer;
  const auto before = end_of(*leader);
  send(*leader, forwardable(), &answer);
  ASSERT_TRUE(world.wait([&] { return end_of(*leader) > before; }, 100ms));
  const auto began = world.scheduler.now();
  world.shut_down(*leader);
  ASSERT_NE(new_leader(), nullptr);
  EXPECT_LT(base::to_ms(world.scheduler.now() - began), 100);  // failure detection alone takes longer
  EXPECT_TRUE(told_yes(answer));
  EXPECT_TRUE(world.wait([&] { return !leader->process.alive(); }, 1s));
}

TEST_F(QuorumRouting, the_leader_reconnects_as_soon_as_a_follower_has_restarted) {
  auto [down, up] = followers();
  world.kill(*down);
  for (int i = 0; i < 6; ++i, std::swap(down, up)) {
    world.scheduler.run_for(5s);  // the reconnection backoff reaches its maximum
    world.start(*down);
    ASSERT_TRUE(world.wait([&, down = down] { return ready(*down); }, 1s));
    world.kill(*up);
    ASSERT_FALSE(world.wait([&] { return !elected(*leader); }, 3s)) << "restart " << i;
    EXPECT_TRUE(sent(*leader, forwardable()));
  }
}

}  // namespace
}  // namespace cantle::sim
