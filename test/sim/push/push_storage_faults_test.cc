// Index damage and data directory rollback on one server, on top of the other faults of a PushWorld.
#include <gtest/gtest.h>

#include "lib/control/coord/dir_marker.h"
#include "test/sim/daemons.h"
#include "test/sim/push/push_world.h"
#include "test/sim/sorted_runs.h"

namespace cantle::sim {
namespace {

// No other server loses data, so every write acknowledged by a majority must survive.
class FaultyStorageWorld : public PushWorld {
 public:
  explicit FaultyStorageWorld(uint64_t seed) : PushWorld(seed, draw_chaos(seed), draw_keys(seed)) {
    checks().set_damage_expected(true);
  }
  Host& victim() { return host("p" + std::to_string(1 + cluster().scheduler.seed() % 3)); }
  void repeat(Duration pause_max, const Fn& fault) {
    cluster().scheduler.after(cluster().scheduler.between(10ms, pause_max), [=, this] {
      if (striking()) fault();
      repeat(pause_max, fault);
    });
  }

 private:
  static Chaos draw_chaos(uint64_t seed) {
    base::SeededRandom random(seed * 67 + 29);
    Chaos chaos = random.chance(0.3) ? Chaos::draw_merges(random) : Chaos::draw(random);
    chaos.flip = chaos.lose_server = chaos.wipe = false;
    chaos.sorted_runs = seed % 3 == 0;
    chaos.replicas = 3;
    chaos.servers = 4 + random.below(2);
    return chaos;
  }
  static Load draw_keys(uint64_t seed) {
    Load load;
    load.keys = 20 + seed % 100;
    return load;
  }
};

Verdict run_index_damage(uint64_t seed) {
  FaultyStorageWorld w(seed);
  w.cluster().scrub = true;
  w.repeat(1s, [&] {
    auto& scheduler = w.cluster().scheduler;
    w.victim().loses_data = true;
    w.victim().index.cold = seed % 6 == 0;
    if (const auto key = w.victim().index.flip_bit(records_db(w.cluster().engine), scheduler.random().u64()))
      scheduler.note("flip_index", w.victim().id.name, base::escape(*key));
  });
  w.unsettled = [&] { return w.checks().unreadable(w.victim()); };
  return w.run();
}

uint64_t published_generation(Cluster& cluster, const Host& host) {
  const auto* marker = cluster.coord.value(coord::marker_path(cluster.maps.layout(), host.number));
  return marker ? coord::parse_marker(*marker).value().generation.count : 0;
}

Verdict run_rollback(uint64_t seed) {
  struct DirectoryCopy {
    Medium::Image files;
    store::MemIndexFiles index, positions;
    uint64_t generation = 0;  // at most
  };
  FaultyStorageWorld w(seed);
  auto& cluster = w.cluster();
  cluster.timing.generation = 200ms;
  std::optional<DirectoryCopy> copy;
  w.repeat(1500ms, [&] {
    Host& host = w.victim();
    const uint64_t generation = published_generation(cluster, host);
    if (!copy) copy = {host.medium.image(), host.index, host.positions, generation + 1};
    if (copy->generation >= generation) return;  // a rollback within one generation cannot be detected
    cluster.scheduler.note("rollback", host.id.name);
    cluster.kill_partd(host);
    cluster.kill_push(host);
    host.partd_node.reset();
    host.push_node.reset();
    host.loses_data = true;
    host.medium.restore(copy->files);
    host.index = copy->index;
    host.positions = copy->positions;
    if (cluster.scheduler.random().chance(0.7)) copy.reset();
    cluster.start_partd(host);
    cluster.start_push(host);
  });
  return w.run();
}

const Simulation push_index_damage("push_index_damage", run_index_damage);
const Simulation push_rollback("push_rollback", run_rollback);

TEST(SimPushStorage, a_damaged_index_returns_no_wrong_value_and_is_repaired) {
  run_seeds("push_index_damage", 200, run_index_damage);
}

TEST(SimPushStorage, a_rolled_back_directory_returns_no_stale_value_and_is_rebuilt) {
  run_seeds("push_rollback", 200, run_rollback);
}

}  // namespace
}  // namespace cantle::sim
