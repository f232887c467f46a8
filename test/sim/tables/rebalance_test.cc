// Arrivals, departures, abandoned transitions and replica count changes, under the faults of both worlds.
#include <gtest/gtest.h>

#include "test/sim/push/push_world.h"
#include "test/sim/quorum/quorum_world.h"
#include "test/sim/rebalancer.h"

namespace cantle::sim {
namespace {

constexpr size_t kRebalanceServers = 6;

// The world commits one operation at a time, so a batch is checked first to keep it atomic.
void commit_batch(QuorumWorld& w, const std::vector<model::Operation>& operations) {
  auto& random = w.scheduler.random();
  const model::ApplyContext context{model::TxnId::draw(random), model::ChangeId::draw(random), std::string(32, 'h')};
  const auto next = model::apply(w.map(0).get(), operations, context);
  // A late transaction can name a server that has the partition by now, or goals for an earlier replica count.
  if (!next && next.error().code == base::Code::invalid && next.error().detail != "server-twice" &&
      next.error().detail != "goal")
    w.violation("a transaction is invalid: " + next.error().text);
  if (next)
    for (const auto& operation : operations) (void)w.commit(0, operation);
}

bool preferred_leaders_lead(QuorumWorld& w) {
  return std::all_of(w.map(0)->partitions.begin(), w.map(0)->partitions.end(), [&](const model::Partition& p) {
    return w.leader(p.id) != nullptr && w.leader(p.id)->id == p.preferred_leader;
  });
}

Verdict run_quorum_rebalance(uint64_t seed) {
  base::SeededRandom random(seed * 59 + 19);
  auto chaos = QuorumChaos::draw(random);
  chaos.servers = 3;
  chaos.spares = kRebalanceServers - 3;
  chaos.partitions = 1;
  chaos.points = {"k1", "n"};
  chaos.moves = random.chance(0.3);
  chaos.splits = chaos.merges = random.chance(0.3);
  chaos.losses = !chaos.flip && random.chance(0.3);
  QuorumWorld w(seed, chaos);
  const auto live = [&](const model::ServerId& id) {
    return std::any_of(w.hosts.begin(), w.hosts.end(), [&](const auto& host) {
      return host->id == id && host->process.alive() && w.coord.reachable(id.name);
    });
  };
  const Rebalancer::Hooks hooks{[&] { return w.map(0); }, [&](const auto& batch) { commit_batch(w, batch); }, live,
                                [&] { return w.striking(); }};
  // A single replica cannot survive a damaged or lost disk.
  Rebalancer rebalancer(w.scheduler, w.coord, hooks, kRebalanceServers, 3,
                        {chaos.flip || chaos.losses ? 3U : 1U, 3, 5});
  w.unsettled = [&] {
    const auto why = rebalancer.unsettled();
    return why.empty() && !preferred_leaders_lead(w) ? "a preferred leader does not lead" : why;
  };
  return w.run();
}

Verdict run_push_rebalance(uint64_t seed) {
  base::SeededRandom random(seed * 61 + 23);
  auto chaos = Chaos::draw_merges(random);
  chaos.replicas = 3;
  chaos.servers = kRebalanceServers;
  chaos.tables = false;
  PushWorld w(seed, chaos, Load());
  auto& c = w.cluster();
  const Rebalancer::Hooks hooks{
      [&] { return c.maps.current("t"); },
      [&](const auto& batch) {
        (void)c.maps.change({"t", model::ChangeId::draw(random), batch});
      },
      [&](const model::ServerId& id) { return c.coord.value(c.maps.layout().active(id)) != nullptr; },
      [&] { return w.striking(); }};
  const bool loses = chaos.flip || chaos.lose_server || chaos.wipe;
  Rebalancer rebalancer(c.scheduler, c.coord, hooks, kRebalanceServers, 3, {loses ? 3U : 1U, loses ? 3U : 2U, 3, 4, 5});
  w.unsettled = [&] { return rebalancer.unsettled(); };
  return w.run();
}

const Simulation quorum_rebalance("quorum_rebalance", run_quorum_rebalance);
const Simulation push_rebalance("push_rebalance", run_push_rebalance);

TEST(SimRebalance, s51_to_s60_a_quorum_table_ends_balanced_and_linearizable) {
  run_seeds("quorum_rebalance", 100, run_quorum_rebalance);
}
TEST(SimRebalance, s51_to_s60_a_push_table_ends_balanced_with_every_acknowledged_write) {
  run_seeds("push_rebalance", 100, run_push_rebalance);
}

}  // namespace
}  // namespace cantle::sim
