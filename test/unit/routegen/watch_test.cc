#include "cmd/routegen/logic/watch.h"

#include <gtest/gtest.h>

#include "test/unit/route/cluster.h"

namespace cantle::route {
namespace {

using namespace std::chrono_literals;

struct Watched : TestCluster {
  Watched(int count, Level level)
      : TestCluster(count, model::Replication::push),
        watch({.level = level, .dead_timeout = 30s, .hold_down = 40s, .settle = 10s}) {}

  // Steps once a second, performs the effects and lists them.
  std::string run(int seconds) {
    std::string log;
    for (int i = 0; i < seconds; ++i) {
      now = now + 1s;
      for (const auto& effect :
           watch.step({now, servers, {std::make_shared<model::Metadata>(map)}, {}, true, wanted_replicas}))
        log += (log.empty() ? "" : ", ") + std::visit([&](const auto& e) { return perform(e); }, effect);
    }
    return log;
  }
  Server& server(const model::ServerId& id) { return servers[std::stoul(id.name.substr(1)) - 1]; }
  std::string perform(const Watch::MarkDead& e) {
    server(e.server).dead = server(e.server).timed_out = true;
    return "dead " + e.server.name;
  }
  std::string perform(const Watch::Revive& e) {
    server(e.server).dead = server(e.server).timed_out = false;
    return "revive " + e.server.name;
  }
  std::string perform(const Watch::Enlist& e) {
    server(e.server).reserve = false;
    return "enlist " + e.server.name;
  }
  std::string perform(const Watch::Commit& e) {
    if (std::exchange(fail_next_commit, false)) return "failed";
    commit(e.goals);
    return (e.repair ? "repair " : "balance ") + std::to_string(e.moves);
  }
  std::string perform(const Watch::Warn&) { return "warn"; }

  Watch watch;
  base::Instant now;
  bool fail_next_commit = false;
  std::map<std::string, uint32_t> wanted_replicas;
};

TEST(Watch, steady_batches_arrivals_and_finishes_one_transition_before_the_next) {
  Watched w(3, Level::steady);
  w.add();
  EXPECT_EQ(w.run(8), "");
  w.add();
  EXPECT_EQ(w.run(12), "balance 72");
  w.add();
  EXPECT_EQ(w.run(60), "");
  w.finish();
  EXPECT_EQ(w.run(60), "balance 30");
}

TEST(Watch, a_table_that_keeps_changing_is_balanced_eventually) {
  Watched w(3, Level::steady);
  w.add();
  for (int i = 0; i <= 12; ++i) {
    w.map.txnseq = w.map.txnseq.next();
    EXPECT_EQ(w.run(5), i < 12 ? "" : "balance 45");
  }
}

TEST(Watch, a_table_gets_the_replicas_that_it_wants_once_enough_servers_are_up) {
  Watched w(3, Level::repair);
  w.add();
  w.add().live = false;
  w.wanted_replicas = {{"t", 5}};
  EXPECT_EQ(w.run(10), "");
  w.servers.back().live = true;
  w.fail_next_commit = true;
  EXPECT_EQ(w.run(10), "failed, repair 120");
  EXPECT_EQ(w.map.replicas, 5U);
}

TEST(Watch, lively_starts_at_once_and_abandons_a_transition) {
  Watched w(3, Level::lively);
  w.add();
  EXPECT_EQ(w.run(1), "balance 45");
  w.add();
  EXPECT_EQ(w.run(20), "balance 72");
}

TEST(Watch, repair_does_not_balance_and_off_does_nothing) {
  for (const auto level : {Level::off, Level::repair}) {
    Watched w(3, level);
    w.add();
    EXPECT_EQ(w.run(60), "");
    w.servers[0].live = false;
    EXPECT_EQ(w.run(60), level == Level::off ? "" : "dead p1, repair 60");
  }
}

TEST(Watch, short_restarts_move_nothing) {
  Watched w(4, Level::lively);
  for (int i = 0; i < 10; ++i) {
    w.servers[1].live = i % 2 == 1;
    EXPECT_EQ(w.run(i % 2 == 1 ? 1 : 29), "");
  }
}

TEST(Watch, a_replaced_server_gets_nothing_until_it_stops_flapping) {
  Watched w(4, Level::lively);
  w.servers[1].live = false;
  EXPECT_EQ(w.run(35), "dead p2, repair 45");
  w.finish();
  for (int i = 0; i < 7; ++i) {
    w.servers[1].live = i % 2 == 0;
    EXPECT_EQ(w.run(39), "");
  }
  EXPECT_EQ(w.run(5), "revive p2, balance 45");
}

TEST(Watch, a_reserve_replaces_a_server_that_an_operator_marked_dead) {
  Watched w(4, Level::steady);
  w.add().reserve = true;
  w.servers[1].dead = true;
  w.fail_next_commit = true;
  EXPECT_EQ(w.run(20), "failed, repair 45");
  w.finish();
  EXPECT_EQ(w.run(100), "enlist p5");
  EXPECT_EQ(w.on("p5"), 45U);
}

TEST(Watch, time_in_an_outage_or_without_observations_does_not_count) {
  Watched w(5, Level::steady);
  w.servers[0].live = w.servers[1].live = w.servers[2].live = false;
  EXPECT_EQ(w.run(100), "warn");
  w.servers[0].live = w.servers[1].live = true;
  EXPECT_EQ(w.run(25), "");
  w.now = w.now + 1h;
  EXPECT_EQ(w.run(25), "");
  EXPECT_EQ(w.run(10), "dead p3, repair 36");
}

TEST(Watch, a_repair_without_a_spare_server_warns_once_and_starts_when_one_arrives) {
  Watched w(3, Level::steady);
  w.servers[0].live = false;
  EXPECT_EQ(w.run(100), "dead p1, warn");
  w.add();
  EXPECT_EQ(w.run(1), "repair 60");
}

}  // namespace
}  // namespace cantle::route
