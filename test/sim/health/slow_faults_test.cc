// The push and quorum simulations with all their faults and checks, on servers whose speeds differ and change.
#include <gtest/gtest.h>

#include "test/sim/push/push_world.h"
#include "test/sim/quorum/quorum_world.h"

namespace cantle::sim {
namespace {

constexpr Duration kSlowFaultsLast = 14s;  // long enough for a verdict

// Runs the faults, then restores every server's speed.
void run_at_random_speeds(Network& network, const std::vector<Process*>& servers, const Fn& run_faults) {
  auto& scheduler = servers.front()->scheduler();
  auto& random = scheduler.random();
  EventId next;
  const Fn change_one = [&] {
    auto& server = *servers[random.below(servers.size())];
    server.set_sync_time(random.chance(0.6) ? scheduler.between(0s, random.chance(0.7) ? 400ms : 2s) : 0s);
    server.throttle(random.chance(0.25) ? scheduler.between(5ms, 400ms) : 0s);
    network.set_speed(server.host(),
                      random.chance(0.5) ? LinkSpeed{1 + random.below(10), scheduler.between(0s, 80ms)} : LinkSpeed{});
    next = scheduler.after(scheduler.between(100ms, 8s), change_one);
  };
  change_one();
  run_faults();
  scheduler.cancel(next);
  for (auto* server : servers) {
    server->set_sync_time({});
    server->throttle({});
    network.set_speed(server->host(), {});
  }
}

Verdict run_quorum_slow_faults(uint64_t seed) {
  base::SeededRandom random(seed * 59 + 19);
  auto chaos = seed % 2 == 0 ? QuorumChaos::draw_everything(random) : QuorumChaos::draw(random);
  chaos.lasts = kSlowFaultsLast;
  QuorumWorld world(seed, chaos);
  world.set_up();
  std::vector<Process*> servers;
  for (const auto& host : world.hosts) servers.push_back(&host->process);
  run_at_random_speeds(world.network, servers, [&] { world.run_faults(); });
  world.finish();
  return world.verdict();
}

Verdict run_push_slow_faults(uint64_t seed) {
  base::SeededRandom random(seed * 61 + 23);
  auto chaos = Chaos::draw_merges(random);
  chaos.lasts = kSlowFaultsLast;
  chaos.every_max = 1s;
  PushWorld world(seed, chaos, {});
  world.set_up();
  world.wait([&] { return world.restless().empty(); }, 40s);
  std::vector<Process*> servers;
  for (const auto& [name, host] : world.cluster().hosts) servers.push_back(&host->partd);
  run_at_random_speeds(world.cluster().network, servers, [&] { world.run_faults(); });
  world.finish();
  return world.verdict();
}

TEST(SimSlowFaults, quorum_tables_lose_nothing) { run_seeds("quorum_slow_faults", 100, run_quorum_slow_faults); }
TEST(SimSlowFaults, push_tables_lose_nothing) { run_seeds("push_slow_faults", 100, run_push_slow_faults); }

}  // namespace
}  // namespace cantle::sim
