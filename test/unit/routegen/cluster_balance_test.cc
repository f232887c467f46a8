// Balance across tables, and placement on servers that are not fit. Everything runs through Watch.
#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "cmd/routegen/logic/watch.h"
#include "test/unit/route/cluster.h"

namespace cantle::route {
namespace {

using namespace std::chrono_literals;

constexpr int64_t kMib = 1024;

struct ManyTables {
  explicit ManyTables(uint64_t seed, Level level = Level::steady)
      : random(seed), watch({.level = level, .dead_timeout = 30s, .hold_down = 40s, .settle = 2s}) {}

  Server& add_server() {
    const auto number = static_cast<uint32_t>(servers.size() + 1);
    return servers.emplace_back(Server{.id = {"p" + std::to_string(number)}, .number = number});
  }
  void add_table(const std::vector<ServerIds>& rows, int64_t kib = 0) {
    model::ops::CreateTable op;
    op.name = "t" + std::to_string(tables.size());
    op.table = model::TableUuid::draw(random);
    op.replication = model::Replication::quorum;
    op.options["placement"] = placement;
    op.replicas = static_cast<uint32_t>(rows.front().size());
    for (size_t i = 0; i < rows.size(); ++i) {
      auto& p = op.partitions.emplace_back();
      p.id = model::PartitionId::draw(random);
      if (i > 0) p.interval.begin = std::to_string(100 + i);
      if (i + 1 < rows.size()) p.interval.end = std::to_string(101 + i);
      for (const auto& id : rows[i]) p.assignments.push_back({id, model::AssignmentId::draw(random)});
      sizes.partitions[p.id] = kib;
    }
    tables.push_back(applied(nullptr, op));
  }
  // On the first three servers.
  void add_tables(size_t count, size_t partitions = 1, int64_t kib = 0) {
    for (size_t i = 0; i < count; ++i) add_table(std::vector<ServerIds>(partitions, {{"p1"}, {"p2"}, {"p3"}}), kib);
  }
  std::shared_ptr<const model::Metadata> applied(const model::Metadata* map, const model::Operation& op) {
    const model::Metadata next =
        model::apply(map, {&op, 1},
                     {model::TxnId::draw(random), model::ChangeId::draw(random), std::string(map ? 32 : 0, 'h')})
            .value();
    return std::make_shared<model::Metadata>(next);
  }

  // Steps once a second, and returns the number of commits.
  int run(int seconds) {
    int commits = 0;
    for (int i = 0; i < seconds; ++i) {
      now = now + 1s;
      if (moves_finish) finish();
      for (const auto& effect : watch.step({now, servers, tables, sizes})) {
        warnings += std::holds_alternative<Watch::Warn>(effect) ? 1 : 0;
        const auto* commit = std::get_if<Watch::Commit>(&effect);
        if (commit == nullptr) continue;
        auto& map = tables.at(std::stoul(commit->table.substr(1)));
        map = applied(map.get(), commit->goals);
        moves += commit->moves;
        ++commits;
      }
    }
    return commits;
  }
  void finish() {
    for (auto& table : tables) {
      if (std::none_of(table->partitions.begin(), table->partitions.end(), in_transition)) continue;
      auto map = *table;
      for (auto p : table->partitions) {
        for (size_t slot = 0; slot < p.goal.size(); ++slot) p.assignments.at(slot).server = p.goal[slot];
        p.goal.clear();
        map.partitions.put(p);
      }
      map.txnseq = map.txnseq.next();
      table = std::make_shared<model::Metadata>(std::move(map));
    }
  }
  bool settle() {
    for (int round = 0; round < 100; ++round)
      if (run(6) == 0) return true;
    return false;
  }
  std::vector<int64_t> totals(int64_t Load::*what) const {
    const ClusterLoad load(tables, sizes);
    std::vector<int64_t> list;
    for (const auto& s : servers) list.push_back(load.on(s.id).*what);
    return list;
  }
  int64_t spread(int64_t Load::*what) const {
    const auto [least, most] = std::ranges::minmax(totals(what));
    return most - least;
  }

  base::SeededRandom random;
  Watch watch;
  std::vector<Server> servers;
  Maps tables;
  Sizes sizes;
  base::Instant now;
  std::string placement = "spread";  // of the tables added from now on
  bool moves_finish = true;
  int64_t moves = 0, warnings = 0;
};

ManyTables with_servers(uint64_t count, uint64_t seed = 1, Level level = Level::steady) {
  ManyTables c(seed, level);
  for (uint64_t i = 0; i < count; ++i) c.add_server();
  return c;
}

using Counts = std::vector<int64_t>;

TEST(ClusterBalance, small_tables_share_their_leaders_and_fill_new_servers) {
  for (const auto level : {Level::steady, Level::lively}) {
    auto c = with_servers(3, 1, level);
    c.add_tables(15);
    ASSERT_TRUE(c.settle());
    EXPECT_EQ(c.totals(&Load::leaders), Counts(3, 5));
    EXPECT_EQ(c.moves, 0);
    c.add_server();
    c.add_server();
    ASSERT_TRUE(c.settle());
    EXPECT_EQ(c.totals(&Load::replicas), Counts(5, 9));
    EXPECT_EQ(c.totals(&Load::leaders), Counts(5, 3));
    EXPECT_EQ(c.moves, 18);
  }
}

TEST(ClusterBalance, equal_counts_with_unequal_bytes_are_evened_out) {
  auto across = with_servers(2);
  for (const char* server : {"p1", "p1", "p2", "p2"}) across.add_table({{{server}}}, server[1] == '1' ? 100 * kMib : 0);
  auto within = with_servers(2);
  within.add_table({{{"p1"}}, {{"p1"}}, {{"p2"}}, {{"p2"}}});
  for (const auto& p : within.tables[0]->partitions)
    if (p.assignments[0].server.name == "p1") within.sizes.partitions[p.id] = 100 * kMib;
  for (auto* c : {&across, &within}) {
    ASSERT_TRUE(c->settle());
    EXPECT_EQ(c->totals(&Load::kib), Counts(2, 100 * kMib));
    EXPECT_EQ(c->totals(&Load::replicas), Counts(2, 2));
    EXPECT_EQ(c->moves, 2);
  }
}

TEST(ClusterBalance, random_clusters_of_empty_tables_end_within_one_replica) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    auto c = with_servers(3 + seed % 6, seed, seed % 2 == 0 ? Level::steady : Level::lively);
    for (auto n = 2 + c.random.below(12); n > 0; --n) c.add_tables(1, 1 + c.random.below(4));
    ASSERT_TRUE(c.settle());
    EXPECT_LE(c.spread(&Load::replicas), 1);
    EXPECT_LE(c.spread(&Load::leaders), 2);
  }
}

ManyTables random_cluster(uint64_t seed, bool uniform) {
  auto c = with_servers(4 + seed % 5, seed, seed % 2 == 0 ? Level::steady : Level::lively);
  for (auto& s : c.servers) {
    if (uniform) break;
    s.weight = 50 << c.random.below(3);
    s.rack = "r" + std::to_string(s.number % 4);
  }
  for (auto n = 4 + c.random.below(8); n > 0; --n) c.add_tables(1, 1 + c.random.below(6));
  for (auto& [id, kib] : c.sizes.partitions) kib = static_cast<int64_t>(c.random.below(2 * kMib << c.random.below(9)));
  return c;
}

TEST(ClusterBalance, random_sizes_end_within_two_of_the_largest_partitions) {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    SCOPED_TRACE(seed);
    auto c = random_cluster(seed, true);
    ASSERT_TRUE(c.settle());
    int64_t largest = 0;
    for (const auto& [id, kib] : c.sizes.partitions) largest = std::max(largest, kib);
    EXPECT_LE(c.spread(&Load::kib), 2 * largest);
    EXPECT_LE(c.spread(&Load::replicas), 4);
  }
}

TEST(ClusterBalance, racks_and_weights_hold_and_noise_in_the_sizes_causes_no_oscillation) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(seed);
    auto c = random_cluster(seed, false), twin = random_cluster(seed, false);
    std::reverse(twin.servers.begin(), twin.servers.end());
    ASSERT_TRUE(c.settle() && twin.settle());
    for (size_t t = 0; t < c.tables.size(); ++t) {
      EXPECT_TRUE(plan_table(*c.tables[t], c.servers).value().changes.empty());  // balanced by itself, too
      for (const auto& p : c.tables[t]->partitions)
        EXPECT_EQ(target_servers(p), target_servers(*twin.tables[t]->find(p.id)));
    }
    // The first swings may tip a move that was nearly worth making. No later one may undo it.
    const auto exact = c.sizes;
    auto noisy = exact;
    for (auto& [id, kib] : noisy.partitions) kib += kib * (static_cast<int64_t>(c.random.below(5)) - 2) / 100;
    for (int swing = 0; swing < 6; ++swing) {
      if (swing == 4) c.moves = 0;
      c.sizes = swing % 2 == 0 ? noisy : exact;
      ASSERT_TRUE(c.settle());
    }
    EXPECT_EQ(c.moves, 0);
  }
}

size_t most_peers(const ManyTables& c) {
  std::map<model::ServerId, std::set<model::ServerId>> partners;
  for (const auto& table : c.tables)
    for (const auto& p : table->partitions)
      for (const auto& a : p.assignments)
        for (const auto& b : p.assignments) partners[a.server].insert(b.server);
  size_t most = 0;
  for (const auto& [server, list] : partners) most = std::max(most, list.size() - 1);
  return most;
}

TEST(ClusterBalance, small_tables_share_the_copysets_evenly_and_a_restart_moves_none) {
  auto c = with_servers(12);
  c.placement = "copysets";
  c.add_tables(24);
  ASSERT_TRUE(c.settle());
  EXPECT_EQ(c.totals(&Load::replicas), Counts(12, 6));
  EXPECT_EQ(c.totals(&Load::leaders), Counts(12, 2));
  EXPECT_EQ(most_peers(c), 2U);
  while (c.servers.size() < 24) c.add_server();
  ASSERT_TRUE(c.settle());
  EXPECT_EQ(c.totals(&Load::replicas), Counts(24, 3));
  EXPECT_EQ(most_peers(c), 2U);
  c.servers[4].live = false;
  EXPECT_EQ(c.run(20), 0);
  c.servers[4].dead = true;
  ASSERT_TRUE(c.settle());
  EXPECT_EQ(c.totals(&Load::replicas)[4], 0);
  EXPECT_LE(most_peers(c), 4U);
}

TEST(ClusterBalance, copysets_exchange_large_partitions_for_small_ones) {
  auto c = with_servers(6);
  c.placement = "copysets";
  c.add_tables(1, 16);
  ASSERT_TRUE(c.settle());
  for (const auto& p : c.tables[0]->partitions)
    c.sizes.partitions[p.id] = model::find_assignment(p, model::ServerId{"p1"}) != nullptr ? 900 * kMib : 100 * kMib;
  ASSERT_TRUE(c.settle());
  EXPECT_EQ(c.totals(&Load::kib), Counts(6, 4000 * kMib));
  EXPECT_EQ(most_peers(c), 2U);
}

TEST(ClusterBalance, copysets_beside_other_tables_come_to_rest_after_any_change) {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    SCOPED_TRACE(seed);
    auto c = random_cluster(seed, seed % 3 == 0);
    if (seed % 4 == 0) c.tables.clear();
    c.placement = "copysets";
    for (auto n = 2 + c.random.below(8); n > 0; --n) c.add_tables(1, 1 + c.random.below(30));
    for (auto& [id, kib] : c.sizes.partitions)
      kib = static_cast<int64_t>(c.random.below(2 * kMib << c.random.below(9)));
    for (int event = 0; event < 4; ++event) {
      ASSERT_TRUE(c.settle());
      ASSERT_EQ(c.run(30), 0);
      c.add_server();
      c.servers[c.random.below(c.servers.size())].drain = c.random.chance(0.5);
    }
  }
}

TEST(ClusterBalance, nothing_moves_while_a_size_is_unknown_or_a_server_is_down) {
  auto c = with_servers(5);
  c.add_tables(6);
  c.add_table({{{"p5"}}});
  const auto known = std::exchange(c.sizes, {});
  c.run(20);
  c.sizes = known;
  c.servers[4].live = false;
  c.run(20);
  EXPECT_EQ(c.moves, 0);
  c.servers[4].live = true;
  c.run(20);
  EXPECT_GT(c.moves, 0);
}

TEST(ClusterBalance, new_tables_and_repairs_go_to_the_least_loaded_servers) {
  auto c = with_servers(6, 1, Level::repair);
  for (uint64_t seed = 0; seed < 30; ++seed) {
    const auto background = ClusterLoad(c.tables, c.sizes).background({});
    c.add_table(place_new_table(c.servers, 1, {.seed = seed}, background).value());
    EXPECT_LE(c.spread(&Load::replicas), 1);
  }
  EXPECT_LE(c.spread(&Load::leaders), 2);
  c.servers[5].dead = true;
  ASSERT_TRUE(c.settle());
  EXPECT_EQ(c.moves, 15);
  c.servers.pop_back();
  EXPECT_LE(c.spread(&Load::replicas), 2);
}

TEST(Unfit, a_lasting_fault_redirects_moves_and_a_brief_one_does_not) {
  for (const auto verdict : {model::ServerVerdict{.disk_full = true},
                             {.cut_off = true},
                             {.clock = model::ClockState::wrong},
                             {.memory_short = true}}) {
    auto c = with_servers(4, 1, Level::repair);
    c.moves_finish = false;
    c.add_tables(1, 8);
    c.servers[0].dead = true;
    ASSERT_EQ(c.run(5), 1);
    c.add_server();
    c.servers[3].verdict = verdict;
    EXPECT_EQ(c.run(2), 0);
    EXPECT_EQ(c.run(10), 1);
    EXPECT_EQ(c.totals(&Load::replicas), (Counts{0, 8, 8, 0, 8}));
    const auto rows = place_new_table(c.servers, 8, {}).value();
    for (const auto& row : rows) EXPECT_EQ(std::ranges::count(row, c.servers[3].id), 0);
  }
}

TEST(Unfit, balancing_moves_towards_it_are_cancelled_and_it_is_no_preferred_leader) {
  auto c = with_servers(4);
  c.moves_finish = false;
  c.add_tables(1, 12);
  ASSERT_EQ(c.run(5), 1);
  c.servers[3].verdict.cut_off = true;
  c.servers[0].verdict.clock = model::ClockState::wrong;
  EXPECT_EQ(c.run(20), 1);
  EXPECT_EQ(c.totals(&Load::replicas), (Counts{12, 12, 12, 0}));
  EXPECT_EQ(c.totals(&Load::leaders)[0], 0);
}

TEST(Unfit, an_unconfirmed_clock_changes_nothing) {
  auto c = with_servers(4);
  c.add_tables(4, 3);
  ASSERT_TRUE(c.settle());
  for (auto& s : c.servers) {
    s.verdict.clock = model::ClockState::unconfirmed;
    EXPECT_EQ(c.run(20), 0);
  }
  EXPECT_TRUE(place_new_table(c.servers, 1, {}));
}

TEST(Unfit, a_full_server_is_relieved_in_batches_and_not_filled_again) {
  auto c = with_servers(4);
  c.add_tables(1, 40, 100 * kMib);
  ASSERT_TRUE(c.settle());
  c.servers[0].verdict.disk_full = true;
  c.sizes.room[{"p1"}] = 0;
  c.run(5);  // the fault must last, and its leaders move first
  EXPECT_EQ(c.totals(&Load::replicas)[0], 27);
  c.run(2);
  EXPECT_EQ(c.totals(&Load::replicas)[0], 24);
  c.servers[0].verdict.disk_full = false;
  c.sizes.room[{"p1"}] = 150 * kMib;
  EXPECT_EQ(c.run(60), 0);
  c.sizes.room[{"p1"}] = 10000 * kMib;
  ASSERT_TRUE(c.settle());
  EXPECT_EQ(c.totals(&Load::replicas), Counts(4, 30));
}

TEST(Unfit, relief_needs_a_server_with_room_but_a_repair_takes_any) {
  auto c = with_servers(4, 1, Level::repair);
  c.add_tables(1, 4, 100 * kMib);
  c.servers[0].verdict.disk_full = true;
  c.sizes.room[{"p4"}] = kMib;
  EXPECT_EQ(c.run(60), 0);
  EXPECT_EQ(c.warnings, 1);
  c.servers[0].dead = true;
  ASSERT_TRUE(c.settle());
  EXPECT_EQ(c.totals(&Load::replicas), (Counts{0, 4, 4, 4}));
}

}  // namespace
}  // namespace cantle::route
