// Index damage and data directory rollback on one server, in addition to the faults of QuorumWorld. The world checks
// that no wrong value is returned and that the replicas end equal.
//
// Here, and in the journal and push storage simulations, a third of the seeds keep all records in sorted runs. Half of
// those cluster runs also treat the index as uncached, so that reads go through the read threads.
#include <gtest/gtest.h>

#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/control/coord/dir_marker.h"
#include "test/sim/daemons.h"
#include "test/sim/quorum/quorum_observer.h"
#include "test/sim/sorted_runs.h"

namespace cantle::sim {
namespace {

class StorageFaults {
 public:
  StorageFaults(QuorumWorld& world, QuorumHost& victim) : world_(world), victim_(victim) {
    world_.unsettled = [this] { return unrepaired(); };
    plan();
  }

 private:
  struct Backup {
    Medium::Image files;
    store::MemIndexFiles index;
    uint64_t generation = 0;
  };

  void plan() {
    world_.scheduler.after(world_.scheduler.between(50ms, 800ms), [this] {
      if (world_.striking() && world_.chaos().index_damage) flip_index_bit();
      if (world_.striking() && world_.chaos().rollbacks) copy_ ? roll_back() : take_copy();
      // A server exits when it meets damage outside the records, and systemd restarts it.
      if (!world_.striking() && victim_.starts > 0) world_.start(victim_);
      plan();
    });
  }

  void flip_index_bit() {
    const auto db =
        random_.chance(0.85) ? records_db(world_.engine) : static_cast<store::Db>(random_.below(store::kDbs));
    if (victim_.index.flip_bit(db, random_.u64()))
      world_.scheduler.note("index_flip", victim_.id.name, static_cast<int>(db));
  }

  void take_copy() {
    if (!victim_.process.alive() || !victim_.partd->serving()) return;
    const auto text = SimDisk(victim_.medium, operator_).read_whole("generation", kPage).value();
    copy_ = Backup{victim_.medium.image(), victim_.index, coord::Lines::parse(text).need_number("generation").value()};
    marker_path_ = coord::marker_path(world_.layout, victim_.partd->identity().number);
  }

  // A copy from the current generation cannot be detected (cantle-operations(7)).
  void roll_back() {
    const auto copied = copy_->generation;
    if (coord::parse_marker(*world_.coord.value(marker_path_))->generation.count <= copied || random_.chance(0.6))
      return;
    world_.scheduler.note("rollback", victim_.id.name, copied);
    world_.wipe(victim_);
    victim_.medium.restore(copy_->files);
    victim_.index = copy_->index;
    if (random_.chance(0.5)) copy_.reset();
    world_.start(victim_);
  }

  std::string unrepaired() {
    if (!victim_.process.alive() || !victim_.partd->serving()) return victim_.id.name + " does not start";
    auto& engine = victim_.node->engine();
    for (const auto& t : engine.replicas().all()) {
      if (t.state != store::TenureState::live || victim_.node->replica(t.id.partition) == nullptr) continue;
      if (!engine.quorum_logs().state(t.id.partition)->whole) return victim_.id.name + " is not rebuilt";
      if (!engine.readers().scan(t.id.partition, {}, [](auto, const auto&) { return true; }))
        return victim_.id.name + " is not repaired";
    }
    return {};
  }

  QuorumWorld& world_;
  QuorumHost& victim_;
  base::Random& random_ = world_.scheduler.random();
  Process operator_{world_.scheduler, "o2", "copier"};
  std::optional<Backup> copy_;
  std::string marker_path_;
};

Verdict run_storage_faults(uint64_t seed, bool QuorumChaos::*fault) {
  base::SeededRandom random(seed * 67 + 29);
  auto chaos = random.chance(0.5) ? QuorumChaos::draw(random) : QuorumChaos::draw_splits_and_moves(random);
  chaos.servers = std::max<size_t>(chaos.servers, 3);
  chaos.flip = chaos.recoveries = false;  // the other replicas must be intact
  chaos.*fault = true;
  QuorumWorld world(seed, chaos);
  if (seed % 3 == 0) use_sorted_runs(world.engine);
  for (const auto& host : world.hosts) host->index.cold = seed % 6 == 0;
  StorageFaults faults(world, *world.hosts[random.below(chaos.servers)]);
  return world.run();
}

TEST(SimQuorum, a_damaged_index_is_never_served_and_is_repaired) {
  run_seeds("quorum_index_damage", 200,
            [](uint64_t seed) { return run_storage_faults(seed, &QuorumChaos::index_damage); });
}

TEST(SimQuorum, a_rolled_back_directory_is_never_served_and_is_rebuilt) {
  run_seeds("quorum_rollback", 200, [](uint64_t seed) { return run_storage_faults(seed, &QuorumChaos::rollbacks); });
}

}  // namespace
}  // namespace cantle::sim
