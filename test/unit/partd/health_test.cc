#include <gtest/gtest.h>

#include "cmd/partd/health/logic/monitor.h"
#include "lib/common/base/random.h"

namespace cantle::proto::health {
namespace {

using namespace std::chrono_literals;
using model::ClockState;

constexpr base::WallMs kHealthEpoch = 1'700'000'000'000;
constexpr int64_t kHourMs = 3'600'000;

// Monitors that probe each other without delay.
struct MonitoredCluster {
  struct Node {
    Monitor monitor;
    int64_t error_ms = 0;
    base::WallMs newest_version = 0;
    bool up = true, coordinated = true;
  };
  explicit MonitoredCluster(size_t size) : nodes(size) {}

  static model::ServerId id(size_t i) { return {std::to_string(i)}; }
  base::WallMs truth() const { return kHealthEpoch + base::to_ms(at.since_boot); }
  Now now(size_t i) const { return {at, truth() + nodes[i].error_ms}; }
  const ClusterClock& clock(size_t i) const { return nodes[i].monitor.clock(); }
  model::ServerVerdict verdict(size_t i) const { return nodes[i].monitor.verdict(now(i)); }
  void restart(size_t i) { nodes[i].monitor = {}; }

  void tick(size_t i) {
    Monitor::Servers members, running;
    for (size_t j = 0; j < nodes.size(); j++) {
      if (j != i) members.insert(id(j));
      if (j != i && nodes[j].up) running.insert(id(j));
    }
    auto& monitor = nodes[i].monitor;
    monitor.saw_version(now(i), nodes[i].newest_version);
    monitor.set_servers(now(i), members, running);
    for (const auto& peer : monitor.tick(now(i))) {
      probes++;
      const size_t j = std::stoul(peer.name);
      if (!nodes[j].up || cuts.contains({i, j}) || cuts.contains({j, i}))
        monitor.failed(peer);
      else
        monitor.answered(now(i), peer,
                         {now(j).wall, clock(j).time(now(j)).value_or(0), clock(j).versions_until(),
                          nodes[j].coordinated, verdict(j)});
    }
  }
  void run(base::Duration time) {
    for (const auto end = at + time; at < end;) {
      at = at + 100ms;
      for (size_t i = 0; i < nodes.size(); i++)
        if (nodes[i].up) tick(i);
    }
  }

  std::vector<Node> nodes;
  std::set<std::pair<size_t, size_t>> cuts;
  size_t probes = 0;
  base::Instant at{10s};
};

TEST(HealthMonitor, a_clock_is_unconfirmed_until_a_majority_agrees) {
  MonitoredCluster c(3);
  c.nodes[1].up = c.nodes[2].up = false;
  c.run(10s);
  EXPECT_EQ(c.verdict(0).clock, ClockState::unconfirmed);
  c.nodes[1].up = true;
  c.nodes[1].error_ms = kHourMs;
  c.run(10s);
  EXPECT_EQ(c.verdict(0).clock, ClockState::unconfirmed);
  EXPECT_EQ(c.verdict(1).clock, ClockState::unconfirmed);
  c.nodes[2].up = true;
  c.run(1s);
  EXPECT_TRUE(c.verdict(0).fit());
  EXPECT_EQ(c.verdict(1).clock, ClockState::wrong);
  EXPECT_EQ(c.clock(1).time(c.now(1)), c.truth());
  EXPECT_EQ(c.nodes[0].monitor.unfit_peers(), Monitor::Servers{c.id(1)});
}

TEST(HealthMonitor, a_server_that_becomes_unfit_trusts_no_earlier_verdict) {
  MonitoredCluster c(3);
  c.run(1s);
  auto& monitor = c.nodes[0].monitor;
  const auto probes = [&](base::Duration later) {
    c.at = c.at + later;
    return monitor.tick(c.now(0));
  };
  ASSERT_EQ(probes(kProbeEvery).size(), 2U);
  monitor.answered(c.now(0), c.id(1), {c.truth()});
  monitor.set_disk_full(true);
  EXPECT_EQ(probes(1ms), std::vector{c.id(1)});
  monitor.answered(c.now(0), c.id(2), {c.truth()});  // to the earlier probe
  EXPECT_EQ(monitor.unfit_peers(), (Monitor::Servers{c.id(1), c.id(2)}));
  monitor.answered(c.now(0), c.id(1), {c.truth()});
  EXPECT_EQ(monitor.unfit_peers(), Monitor::Servers{c.id(2)});
  EXPECT_EQ(probes(1ms), std::vector{c.id(2)});
}

TEST(HealthMonitor, a_single_server_confirms_itself_and_ignores_a_brief_step) {
  MonitoredCluster c(1);
  c.run(100ms);
  EXPECT_TRUE(c.verdict(0).fit());
  c.nodes[0].error_ms = kHourMs;
  c.run(kStepHold - 200ms);
  EXPECT_EQ(c.clock(0).time(c.now(0)), c.truth());
  c.run(1s);
  EXPECT_EQ(c.clock(0).time(c.now(0)), c.truth() + kHourMs);
}

TEST(HealthMonitor, a_wrong_minority_never_moves_any_servers_time_ahead) {
  for (uint64_t seed = 1; seed <= 100; seed++) {
    base::SeededRandom random(seed);
    MonitoredCluster c(3 + random.below(4));
    const size_t size = c.nodes.size(), wrong = (size - 1) / 2;
    for (int step = 0; step < 60; step++) {
      const size_t i = random.below(size);
      auto& node = c.nodes[i];
      switch (random.below(5)) {
        case 0: c.restart(i); break;
        case 1: node.up = !node.up; break;
        case 2: c.nodes[random.below(wrong)].error_ms = (static_cast<int64_t>(random.below(4)) - 1) * kHourMs; break;
        case 3: c.cuts.emplace(i, random.below(size)); break;
        default: c.cuts.clear();
      }
      c.run(100ms * (1 + random.below(50)));
      for (size_t j = 0; j < size; j++) {
        ASSERT_LE(c.clock(j).time_at_least(c.now(j)), c.truth()) << "seed " << seed;
        ASSERT_LE(c.clock(j).version_time(c.now(j)), c.truth()) << "seed " << seed;
        c.nodes[j].newest_version = std::max(c.nodes[j].newest_version, c.clock(j).version_time(c.now(j)));
      }
    }
  }
}

TEST(HealthMonitor, unconfirmed_versions_follow_the_published_one_whatever_the_clock_says) {
  for (const int64_t error_ms : {-24 * kHourMs, int64_t{0}, 24 * kHourMs}) {
    MonitoredCluster c(3);
    c.nodes[1].up = c.nodes[2].up = false;
    c.nodes[0].error_ms = error_ms;
    c.nodes[0].newest_version = c.truth() - 2 * kHourMs;
    const auto published = c.truth() - kHourMs;
    c.nodes[0].monitor.saw_published_version(c.at, published);
    c.run(10s);
    EXPECT_EQ(c.clock(0).version_time(c.now(0)), published + (error_ms < 0 ? 1 : 10'000));
  }
}

TEST(HealthMonitor, versions_stay_ordered_after_all_clocks_are_set_back) {
  MonitoredCluster c(3);
  for (auto& node : c.nodes) node.error_ms = 60'000;
  c.run(1s);
  const auto newest = c.nodes[0].newest_version = c.clock(0).version_time(c.now(0));
  for (auto& node : c.nodes) node.error_ms = 0;
  c.run(kStepHold + 2s);
  const auto version = c.clock(2).version_time(c.now(2));
  EXPECT_GT(version, newest);
  EXPECT_EQ(version, c.clock(0).version_time(c.now(0)));
  EXPECT_EQ(c.clock(1).time_of_version(version), c.truth());
  c.run(120s);
  EXPECT_EQ(c.clock(2).version_time(c.now(2)), c.truth());
}

TEST(HealthMonitor, only_the_minority_side_of_a_cut_is_cut_off) {
  MonitoredCluster c(3);
  c.run(1s);
  c.cuts = {{0, 2}};
  c.run(2s);
  for (size_t i = 0; i < 3; i++) EXPECT_TRUE(c.verdict(i).fit());
  EXPECT_EQ(c.nodes[0].monitor.unreachable(), Monitor::Servers{c.id(2)});
  c.cuts.emplace(2, 1);
  c.run(2s);
  for (size_t i = 0; i < 3; i++) EXPECT_EQ(c.verdict(i).cut_off, i == 2);
  c.cuts.clear();
  c.run(1s);
  EXPECT_TRUE(c.verdict(2).fit());
}

TEST(HealthMonitor, many_fit_servers_probe_rarely_and_still_notice_faults) {
  MonitoredCluster c(30);
  c.run(2s);
  c.probes = 0;
  c.run(3s);
  EXPECT_LE(c.probes, c.nodes.size() * 3 * 20);
  EXPECT_TRUE(c.nodes[0].monitor.unfit_peers().empty());
  c.nodes[1].monitor.set_disk_full(true);
  for (size_t i = 0; i < c.nodes.size(); i++) c.cuts.insert({2, i});
  c.run(3s);
  EXPECT_TRUE(c.verdict(2).cut_off);
  EXPECT_EQ(c.nodes[0].monitor.unfit_peers(), (Monitor::Servers{{"1"}, {"2"}}));
  c.nodes[1].monitor.set_disk_full(false);
  c.cuts.clear();
  c.run(1s);
  EXPECT_TRUE(c.nodes[0].monitor.unfit_peers().empty());
}

TEST(HealthMonitor, neither_stopped_peers_nor_its_own_pause_cut_a_server_off) {
  MonitoredCluster c(3);
  c.run(1s);
  c.at = c.at + 10s;
  c.nodes[0].monitor.tick(c.now(0));
  EXPECT_TRUE(c.verdict(0).fit());
  c.nodes[1].up = c.nodes[2].up = false;
  c.run(5s);
  EXPECT_TRUE(c.verdict(0).fit());
}

TEST(HealthMonitor, an_outage_needs_a_majority_without_coordination) {
  MonitoredCluster c(3);
  c.nodes[1].coordinated = false;
  c.run(1s);
  EXPECT_FALSE(c.nodes[0].monitor.coordination_outage(c.now(0)));
  c.nodes[2].coordinated = false;
  c.run(1s);
  EXPECT_TRUE(c.nodes[0].monitor.coordination_outage(c.now(0)));
  c.cuts = {{0, 1}, {0, 2}};
  c.run(2s);
  EXPECT_FALSE(c.nodes[0].monitor.coordination_outage(c.now(0)));
}

}  // namespace
}  // namespace cantle::proto::health
