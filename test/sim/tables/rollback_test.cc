// A data directory of a push server is replaced by an older copy.
#include "test/sim/scenario.h"

namespace cantle::sim {
namespace {

struct DirectoryCopy {
  std::map<std::string, std::string> files;
  store::MemIndexFiles index, positions;
};

DirectoryCopy copy_directory(Host& host) {
  DirectoryCopy copy{{}, host.index, host.positions};
  SimDisk disk(host.medium, host.partd);
  for (const auto& path : host.medium.paths())
    if (path != store::kLivePath) copy.files[path] = disk.read_whole(path, size_t{64} << 20).value();
  return copy;
}

// `copier` is any live process.
void restore_directory(Host& host, Process& copier, const DirectoryCopy& copy) {
  host.medium.wipe();
  SimDisk disk(host.medium, copier);
  for (const auto& [path, bytes] : copy.files) EXPECT_TRUE(disk.write_whole(path, bytes));
  host.index = copy.index;
  host.positions = copy.positions;
}

Verdict run_rollback(uint64_t seed) {
  Scenario s(seed);
  auto& cluster = s.world.cluster();
  auto& random = cluster.scheduler.random();
  Host& p2 = s.world.host("p2");
  s.fill(8);
  s.run(cluster.scheduler.between(1ms, 2s));
  const auto copy = copy_directory(p2);

  for (int restarts = 0; restarts < 3 && random.chance(0.5); restarts++) {
    s.kill("p2");
    s.start("p2");
    s.run(2s);
  }
  s.fill(12);
  s.run(3s);
  if (random.chance(0.3))
    s.split("k005");
  else if (random.chance(0.4))
    s.split("k005", {"p1", "p4", "p3"});
  else if (random.chance(0.5))
    s.world.oper().replace("t", s.map()->partitions[0].region, random.chance(0.5) ? "p2" : "p3", "p4", false);
  s.run(random.chance(0.5) ? 10s : cluster.scheduler.between(1ms, 500ms));
  const auto newest = s.held("p1", "k007");

  s.kill("p2");
  s.world.checks().set_damage_expected(true);
  restore_directory(p2, s.world.host("p1").partd, copy);
  s.start("p2");
  for (int cuts = 0; cuts < 3 && random.chance(0.6); cuts++) {
    s.run(cluster.scheduler.between(1ms, 150ms));
    cluster.power_cut(p2);
    s.run(10ms);
    s.start("p2");
  }
  for (int i = 0; i < 20; i++) {
    const auto got = s.read("p2", "k007", model::Level::one);
    if (got ? got->version != newest : got.error().code == base::Code::not_found)
      s.world.checks().fail("p2 served stale data");
    s.run(50ms);
  }
  s.settle();
  if (!p2.exit_text.empty()) s.world.checks().fail(p2.exit_text);
  return s.world.verdict();
}

TEST(SimPush, a_rolled_back_directory_is_rebuilt_despite_reshapes_and_power_cuts) {
  run_seeds("push rollback", narrow(20), run_rollback);
}

}  // namespace
}  // namespace cantle::sim
