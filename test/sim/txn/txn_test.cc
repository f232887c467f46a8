// Transactions on a range table and a hash table, under every fault of QuorumWorld and with half-working servers.
//
// When the faults end, the clients disappear. The servers must then remove every lock and decision by themselves.
//
// Clients use every operation, including scans and reservations. Histories must be strictly serializable, with a mean
// of at least 200 commits across partitions per seed. While one server has a full disk, a wrong clock or a cut link, a
// transaction on all partitions must commit.
#include <gtest/gtest.h>
#include <sys/mman.h>

#include <atomic>
#include <cstdio>
#include <new>

#include "test/sim/txn/txn_clients.h"

namespace cantle::sim {
namespace {

constexpr uint64_t kMeanCommitsMin = 200;  // per seed: acknowledged, across partitions, while the faults last

class TxnWorld {
 public:
  enum class Faults : uint8_t { all_kinds, half_working };

  TxnWorld(uint64_t seed, Faults faults)
      : faults_(faults), random_((seed * 67) + 11), world_(seed, draw_chaos()), clients_(world_, seed) {}

  Verdict run(bool large = false) {
    world_.network.faults().late_max = kLateMax;
    world_.set_up();
    if (large) clients_.use_pieces();
    clients_.start(large ? 6 : faults_ == Faults::all_kinds ? 40 : 24);
    if (faults_ == Faults::half_working) world_.scheduler.after(500ms, [this] { begin_half_working(); });
    world_.run_faults();
    // Membership changes come with crashes and cuts of their own, so they can leave a partition without a majority.
    if (faults_ == Faults::half_working && !world_.chaos().moves) clients_.commit_everywhere(15s);
    under_faults_ = clients_.counts();
    clients_.stop();
    for (auto& host : world_.hosts) host->clock->wall_offset_ms = 0;
    world_.unsettled = [this, quiet = world_.scheduler.now() + 2 * kLateMax] {
      return world_.scheduler.now() < quiet ? "delayed requests can still arrive" : txn_leftovers(world_);
    };
    world_.finish();
    clients_.commit_everywhere(10s);
    clients_.verify();
    for (int i = 0; i < 50 && world_.violated().empty() && !txn_leftovers(world_).empty(); ++i)
      world_.scheduler.run_for(100ms);
    if (const auto left = txn_leftovers(world_); !left.empty()) world_.violation(left + " in the end");
    return world_.verdict();
  }

  const TxnClients::Counts& under_faults() const { return under_faults_; }
  size_t rebuilds() const {
    size_t count = 0;
    for (const auto& host : world_.hosts) count += host->rebuilt;
    return count;
  }

 private:
  enum class Defect : uint8_t { full_disk, wrong_clock, cut_both_ways, cut_in, cut_out, one_link, count };
  static constexpr Duration kLateMax = 1s;

  QuorumChaos draw_chaos() {
    QuorumChaos chaos;
    if (faults_ == Faults::all_kinds) {
      chaos = QuorumChaos::draw_everything(random_);
    } else {
      chaos.splits = chaos.merges = true;
      chaos.moves = random_.chance(0.3);
      chaos.spares = 1;
      chaos.lasts = 5s;
    }
    chaos.clients = 0;
    chaos.partitions = 2;
    chaos.last_table_hashed = true;
    chaos.split_keys = TxnClients::split_keys();
    chaos.points.clear();
    if (random_.chance(0.7)) chaos.points = {chaos.split_keys[random_.below(2)]};
    return chaos;
  }

  void begin_half_working() {
    const size_t victim = random_.below(3);
    const size_t peer = (victim + 1 + random_.below(2)) % 3;
    const auto defect = static_cast<Defect>(random_.below(static_cast<uint64_t>(Defect::count)));
    auto& host = *world_.hosts[victim];
    world_.scheduler.note("half-working", host.id.name, static_cast<int64_t>(defect));
    if (defect == Defect::full_disk) {
      host.medium.faults().bytes_max = 0;
    } else if (defect == Defect::wrong_clock) {
      host.clock->wall_offset_ms = (random_.chance(0.5) ? 1 : -1) * base::to_ms(24h);
    } else {
      for (size_t i = 0; i < world_.hosts.size(); ++i) {
        if (i == victim || (defect == Defect::one_link && i != peer)) continue;
        if (defect != Defect::cut_in) world_.network.cut(host.id.name, world_.hosts[i]->id.name);
        if (defect != Defect::cut_out) world_.network.cut(world_.hosts[i]->id.name, host.id.name);
      }
    }
  }

  Faults faults_;
  base::SeededRandom random_;
  QuorumWorld world_;
  TxnClients clients_;
  TxnClients::Counts under_faults_;
};

Verdict run_txn(uint64_t seed) { return TxnWorld(seed, TxnWorld::Faults::all_kinds).run(); }
Verdict run_txn_health(uint64_t seed) { return TxnWorld(seed, TxnWorld::Faults::half_working).run(); }
const Simulation txn_simulation("txn", run_txn), txn_health_simulation("txn_health", run_txn_health);
Verdict run_txn_large(uint64_t seed) { return TxnWorld(seed, TxnWorld::Faults::all_kinds).run(true); }
const Simulation txn_large_simulation("txn_large", run_txn_large);

TEST(SimTxn, large_transactions_are_strictly_serializable_under_every_fault) {
  run_seeds("txn_large", 40, run_txn_large);
}

TEST(SimTxn, large_transactions_commit_while_the_faults_last) {
  uint64_t commits = 0;
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    TxnWorld world(seed, TxnWorld::Faults::all_kinds);
    ASSERT_EQ(world.run(true).violation, "") << "seed " << seed;
    commits += world.under_faults().large;
  }
  EXPECT_GT(commits, 60U);
}

TEST(SimTxn, transactions_are_strictly_serializable_under_every_fault) {
  struct Totals {
    std::atomic<uint64_t> runs{0}, commits{0};
  };
  // run_seeds() forks.
  void* shared = ::mmap(nullptr, sizeof(Totals), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  ASSERT_NE(shared, MAP_FAILED);
  auto* totals = new (shared) Totals;
  run_seeds("txn", 200, [totals](uint64_t seed) {
    TxnWorld world(seed, TxnWorld::Faults::all_kinds);
    auto verdict = world.run();
    ++totals->runs;
    totals->commits += world.under_faults().commits;
    return verdict;
  });
  const uint64_t runs = totals->runs, mean = runs == 0 ? 0 : totals->commits / runs;
  ::munmap(shared, sizeof(Totals));
  std::printf("txn: %s commits per seed\n", std::to_string(mean).c_str());
  EXPECT_TRUE(runs < 50 || mean >= kMeanCommitsMin);  // a few seeds may all have long outages
}

TEST(SimTxn, transactions_commit_around_a_half_working_server) { run_seeds("txn_health", 100, run_txn_health); }

TEST(SimTxn, the_workload_covers_every_outcome_while_the_faults_last) {
  TxnClients::Counts sum;
  size_t rebuilds = 0;
  for (uint64_t seed = 1; seed <= 24; ++seed) {
    TxnWorld world(seed, TxnWorld::Faults::all_kinds);
    ASSERT_EQ(world.run().violation, "") << "seed " << seed;
    const auto& counts = world.under_faults();
    sum.commits += counts.commits;
    sum.checked_commits += counts.checked_commits;
    sum.reads += counts.reads;
    sum.refusals += counts.refusals;
    sum.repeats += counts.repeats;
    sum.abandoned += counts.abandoned;
    sum.ranges += counts.ranges;
    sum.stamps += counts.stamps;
    sum.compares += counts.compares;
    sum.results += counts.results;
    sum.reserved += counts.reserved;
    rebuilds += world.rebuilds();
  }
  EXPECT_GE(sum.commits, 24 * kMeanCommitsMin);
  // These floors are under half of the means. Any change to the servers' timing gives new schedules, and one seed's
  // counts vary widely.
  for (const auto count : {sum.ranges, sum.stamps, sum.compares, sum.results, sum.reserved}) EXPECT_GT(count, 24U);
  EXPECT_GT(sum.checked_commits, 74U);
  EXPECT_GT(sum.reads, 113U);
  EXPECT_GT(sum.refusals, 69U);
  EXPECT_GT(sum.repeats, 150U);
  EXPECT_GT(sum.abandoned, 2000U);
  EXPECT_GT(rebuilds, 55U);
}

}  // namespace
}  // namespace cantle::sim
