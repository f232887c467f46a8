// Forwarding, request parking and graceful shutdown of a partd.
#include "test/sim/scenario.h"

namespace cantle::sim {
namespace {

// Commits a map that p1 cannot fetch, and makes the client ask for it.
void hide_new_map_from_p1(Scenario& s) {
  auto& cluster = s.world.cluster();
  for (const char* mdserver : {"m1", "m2", "m3"}) cluster.network.cut("p1", mdserver);
  ASSERT_TRUE(cluster.maps.change(
      {"t", model::ChangeId::draw(cluster.scheduler.random()), {model::ops::SetOption{"move_copies", "3"}}}));
  s.world.load().newest_map = 1;
}

TEST(SimPushRequests, a_server_without_a_replica_forwards_each_request_once) {
  Scenario s(1);
  size_t forwarded = 0;
  s.world.cluster().network.taps().sent = [&](const auto& from, const auto&, const std::any& message) {
    const auto* rpc = std::any_cast<Rpc>(&message);
    if (rpc && from.ends_with("/partd") && (rpc->method == "put" || rpc->method == "get")) ++forwarded;
  };
  const auto written = s.write("p4", "k");
  const auto read = s.read("p4", "k");
  ASSERT_TRUE(written && read);
  EXPECT_EQ(read->version, written->version);
  EXPECT_EQ(forwarded, 2U);
  s.settle();
}

TEST(SimPushRequests, a_forwarded_write_whose_answer_is_lost_has_an_unknown_outcome) {
  Scenario s(2);
  ASSERT_TRUE(s.write("p4", "a"));
  for (const char* replica : {"p1", "p2", "p3"}) s.world.cluster().network.cut(replica, "p4");
  const auto written = s.write("p4", "k");
  ASSERT_FALSE(written);
  EXPECT_EQ(written.error().code, base::Code::outcome_unknown);
  EXPECT_FALSE(s.held("p1", "k").none());
  s.settle();
}

TEST(SimPushRequests, a_parked_write_proceeds_when_its_map_arrives) {
  Scenario s(3);
  hide_new_map_from_p1(s);
  bool acknowledged = false;
  s.world.client().put("p1", "t", "k", model::Level::majority, [&](const auto& r) { acknowledged = r.has_value(); });
  s.run(500ms);
  EXPECT_EQ(s.world.client().waiting(), 1U);
  EXPECT_TRUE(s.held("p1", "k").none());
  s.world.cluster().network.heal();
  EXPECT_TRUE(s.world.wait([&] { return acknowledged; }, 3s));
  s.settle();
}

TEST(SimPushRequests, a_parked_write_is_refused_at_its_deadline) {
  Scenario s(4);
  hide_new_map_from_p1(s);
  const auto written = s.write("p1", "k");
  ASSERT_FALSE(written);
  EXPECT_EQ(written.error().code, base::Code::unavailable);
  s.settle();
  EXPECT_TRUE(s.held("p1", "k").none());
}

TEST(SimPushRequests, a_shutdown_finishes_accepted_writes_and_closes_the_store_cleanly) {
  Scenario s(5);
  Host& p1 = s.world.host("p1");
  for (const char* other : {"p2", "p3"}) s.world.host(other).partd.pause(200ms);
  bool acknowledged = false;
  s.world.client().put("p1", "t", "k", model::Level::majority, [&](const auto& r) { acknowledged = r.has_value(); });
  s.run(10ms);
  p1.partd_node->shut_down();
  EXPECT_FALSE(s.write("p1", "late"));
  EXPECT_FALSE(acknowledged);
  ASSERT_TRUE(s.world.wait([&] { return !p1.partd.alive(); }, 2s));
  EXPECT_TRUE(acknowledged);
  EXPECT_EQ(s.world.cluster().coord.value(s.world.cluster().maps.layout().active(p1.id)), nullptr);
  s.start("p1");
  EXPECT_TRUE(s.engine("p1").report().clean);
  s.settle();
}

TEST(SimPushRequests, concurrent_majority_gets_share_their_requests_to_a_peer) {
  constexpr size_t kGets = 20;
  Scenario s(6);
  s.fill(kGets);
  s.world.wait([] { return false; }, 1s);  // the expected versions are read from p1, so let it catch up
  size_t batches = 0, singles = 0, right = 0;
  s.world.cluster().network.taps().sent = [&](const auto&, const auto&, const std::any& message) {
    const auto* rpc = std::any_cast<Rpc>(&message);
    if (rpc && rpc->method == "push.reads") ++batches;
    if (rpc && rpc->method == "push.read") ++singles;
  };
  s.world.host("p1").partd.pause(100ms);
  for (size_t i = 0; i < kGets; ++i)
    s.world.client().get("p1", "t", Scenario::name(i), model::Level::majority,
                         [&right, version = s.held("p1", Scenario::name(i))](const auto& r) {
                           if (r && r->version == version) ++right;
                         });
  EXPECT_TRUE(s.world.wait([&] { return right == kGets; }, 5s));
  EXPECT_EQ(batches, 2U);
  EXPECT_EQ(singles, 0U);
  s.settle();
}

}  // namespace
}  // namespace cantle::sim
