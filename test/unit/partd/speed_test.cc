#include <gtest/gtest.h>

#include <functional>

#include "cmd/partd/health/logic/monitor.h"
#include "lib/common/base/random.h"

namespace cantle::proto::health {
namespace {

using namespace std::chrono_literals;

// Monitors with disks, in steps of 10 ms.
struct SpeedCluster {
  struct Node {
    Monitor monitor;
    base::Duration sync_min = 1ms, sync_max = 1ms;
    bool writes = true, was_slow = false, old_release = false;
    std::optional<base::Instant> sync_ends;
    int test_syncs = 0;
    base::Instant timer;
    base::Duration paused_per_400ms{};
    bool busy = false;  // the pauses are its own work
  };
  explicit SpeedCluster(size_t size, uint64_t seed = 1) : nodes(size), random(seed) {
    for (size_t i = 0; i < size; i++) {
      Monitor::Servers peers;
      for (size_t j = 0; j < size; j++)
        if (j != i) peers.insert({std::to_string(j)});
      nodes[i].monitor.set_servers(now(), peers, peers);
      nodes[i].timer = at;
    }
    run(1s);
  }
  Now now() const { return {at, 1'700'000'000'000 + static_cast<uint64_t>(base::to_ms(at.since_boot))}; }
  bool slow(size_t i) const { return nodes[i].monitor.verdict(now()).slow; }
  void set_sync(size_t i, base::Duration time) { nodes[i].sync_min = nodes[i].sync_max = time; }

  void step(Node& n) {
    if (at.since_boot % 400ms < n.paused_per_400ms) return;
    auto& speed = n.monitor.speed();
    if (at >= n.timer) n.timer = at + speed.timer_fired(at, at - n.timer, n.busy ? at - n.timer : 0ms);
    if (n.sync_ends && *n.sync_ends <= at) {
      speed.sync_finished(*n.sync_ends);
      n.sync_ends.reset();
    }
    if (!n.sync_ends && (n.writes || speed.wants_test_sync(at))) {
      speed.sync_started(at, !n.writes);
      n.test_syncs += n.writes ? 0 : 1;
      n.sync_ends = at + n.sync_min + base::Duration(random.below((n.sync_max - n.sync_min).count() + 1));
    }
    for (const auto& id : n.monitor.tick(now())) {
      auto& peer = nodes[std::stoul(id.name)];
      if (speed.wants_comparison(at)) peer.monitor.speed().comparison_requested(at);
      model::HealthReply reply{.wall_ms = now().wall, .verdict = peer.monitor.verdict(now())};
      if (!peer.old_release) reply.speed = peer.monitor.speed().report(at);
      n.monitor.answered(now(), id, reply);
    }
    n.was_slow = n.was_slow || speed.slow();
  }
  void run(
      base::Duration time, const std::function<void()>& check = [] {}) {
    for (const auto end = at + time; at < end; check()) {
      at = at + 10ms;
      for (auto& n : nodes) step(n);
    }
  }

  std::vector<Node> nodes;
  base::SeededRandom random;
  base::Instant at{100s};
};

TEST(Speed, one_slow_disk_is_reported_after_a_delay_and_recovers_without_writes) {
  SpeedCluster c(3);
  c.set_sync(0, 300ms);
  c.run(4s);
  EXPECT_FALSE(c.slow(0));
  c.run(3s);
  EXPECT_TRUE(c.slow(0));
  EXPECT_EQ(c.nodes[1].monitor.slow_peers(), Monitor::Servers{{"0"}});
  EXPECT_EQ(c.nodes[1].monitor.unfit_peers(), Monitor::Servers{{"0"}});
  for (auto& n : c.nodes) n.writes = false;
  c.run(30s, [&] { EXPECT_TRUE(c.slow(0)); });
  c.set_sync(0, 70ms);  // below the threshold for becoming slow
  c.run(20s, [&] { EXPECT_TRUE(c.slow(0)); });
  c.set_sync(0, 1ms);
  c.run(8s);
  EXPECT_TRUE(c.slow(0));
  c.run(4s);
  EXPECT_FALSE(c.slow(0) || c.nodes[1].was_slow || c.nodes[2].was_slow);
}

TEST(Speed, short_syncs_and_single_stalls_do_not_count) {
  SpeedCluster c(3);
  c.set_sync(0, 70ms);
  c.run(20s);
  c.set_sync(0, 3s);
  c.run(1s);
  c.set_sync(0, 1ms);
  c.run(20s);
  c.nodes[0].paused_per_400ms = 400ms;
  c.run(20s);
  c.nodes[0].paused_per_400ms = 0ms;
  c.run(10s);
  EXPECT_FALSE(c.nodes[0].was_slow);
}

TEST(Speed, a_hung_disk_is_known_to_be_the_only_one_within_a_second) {
  for (const size_t size : {3, 60}) {
    SpeedCluster c(size);
    for (size_t i = 1; i < size; i++) c.nodes[i].writes = false;
    c.set_sync(0, 1h);
    c.run(900ms);
    EXPECT_TRUE(c.nodes[0].monitor.peers_without_faster_disk(c.now()).empty());
  }
}

TEST(Speed, equally_slow_disks_are_tolerated_and_idle_ones_are_left_alone) {
  for (uint64_t seed = 1; seed <= 10; seed++) {
    SCOPED_TRACE(seed);
    SpeedCluster c(3, seed);
    for (auto& n : c.nodes) {
      n.sync_max = static_cast<int>(seed) * 200ms;
      n.sync_min = n.sync_max / 3;
      n.writes = &n == c.nodes.data() || c.random.chance(0.5);
    }
    const auto& monitor = c.nodes[0].monitor;
    c.run(990ms);
    c.run(30s, [&] { EXPECT_EQ(monitor.peers_without_faster_disk(c.now()).size(), 2U); });
    for (auto& n : c.nodes) n.writes = false;
    c.run(10s);
    for (auto& n : c.nodes) n.test_syncs = 0;
    c.run(20s);
    for (const auto& n : c.nodes) EXPECT_TRUE(!n.was_slow && n.test_syncs == 0);
  }
}

TEST(Speed, the_last_long_sync_of_a_common_slowdown_is_tolerated) {
  SpeedCluster c(3);
  for (size_t i = 0; i < 3; i++) c.set_sync(i, i == 0 ? 1900ms : 2s);
  c.run(1950ms);
  for (size_t i = 0; i < 3; i++) c.set_sync(i, 1ms);
  c.run(1800ms, [&] { EXPECT_EQ(c.nodes[0].monitor.peers_without_faster_disk(c.now()).size(), 2U); });
}

TEST(Speed, loaded_disks_are_compared_with_each_other) {
  SpeedCluster c(9);
  for (size_t i = 3; i < 9; i++) c.nodes[i].writes = false;
  c.run(10s);
  for (size_t i = 0; i < 3; i++) c.set_sync(i, 300ms);
  c.run(10s);
  for (const auto& n : c.nodes) EXPECT_FALSE(n.was_slow);
}

TEST(Speed, pauses_count_unless_they_are_work_or_affect_every_server) {
  SpeedCluster c(3);
  for (auto& n : c.nodes) n.paused_per_400ms = 300ms;
  c.run(20s);
  c.nodes[1].paused_per_400ms = c.nodes[2].paused_per_400ms = 0ms;
  c.nodes[0].busy = true;
  c.run(20s);
  EXPECT_FALSE(c.nodes[0].was_slow);
  c.nodes[0].busy = false;
  c.run(8s);
  EXPECT_TRUE(c.slow(0));
  EXPECT_FALSE(c.nodes[0].monitor.speed().disk_is_cause());
}

TEST(Speed, older_releases_give_no_verdict_but_still_take_over_from_a_hung_disk) {
  SpeedCluster c(3);
  c.nodes[1].old_release = c.nodes[2].old_release = true;
  c.set_sync(0, 1h);
  c.run(10s);
  EXPECT_FALSE(c.slow(0));
  EXPECT_TRUE(c.nodes[0].monitor.peers_without_faster_disk(c.now()).empty());
}

}  // namespace
}  // namespace cantle::proto::health
