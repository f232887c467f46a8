// A push table whose replica count changes between 1 and 5 under faults and load.
#include <gtest/gtest.h>

#include "test/sim/push/push_world.h"

namespace cantle::sim {
namespace {

// Starts adding or removing one slot; the operators drive it. False if the partition is busy.
bool start_resize(Cluster& cluster) {
  auto& random = cluster.scheduler.random();
  const MapPtr map = cluster.maps.current("t");
  const auto& p = map->partitions.front();
  const model::ServerId server{"p" + std::to_string(1 + random.below(cluster.hosts.size()))};
  auto servers = model::settled_servers(p);
  model::ops::StartMove move{p.id, model::AttemptId::draw(random), {}, {}, false};
  if (const auto* held = model::find_assignment(p, server)) {
    move.from = held->id;
    std::erase(servers, server);
  } else {
    move.to = {server, model::AssignmentId::draw(random)};
    servers.push_back(server);
  }
  const model::ops::SetGoals goals{static_cast<uint32_t>(servers.size()), {{p.id, servers}}};
  return cluster.maps.change({"t", model::ChangeId::draw(random), {goals, move}}).has_value();
}

Verdict run_push_resize(uint64_t seed) {
  base::SeededRandom random(seed);
  Chaos chaos = Chaos::draw(random);
  chaos.split = chaos.replace = chaos.abort = chaos.tables = false;
  chaos.lose_server = chaos.wipe = chaos.flip = false;  // a single replica cannot survive these
  chaos.servers = 5;
  chaos.lasts = 8s;
  Load load;
  load.keys = 200;  // so that few lost writes are hidden by later ones
  PushWorld world(seed, chaos, load);
  size_t started = 0;
  for (Duration at = 2s; at < 8s; at += 50ms)
    world.cluster().scheduler.after(at, [&] { started += start_resize(world.cluster()) ? 1 : 0; });
  world.run();
  if (started == 0) world.checks().fail("the replica count never changed");
  return world.verdict();
}
const Simulation push_resize("push_resize", run_push_resize);

TEST(SimPush, no_acknowledged_write_is_lost_while_the_replica_count_changes) {
  run_seeds("push_resize", 100, run_push_resize);
}

}  // namespace
}  // namespace cantle::sim
