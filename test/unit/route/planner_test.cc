#include "lib/control/route/planner.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <bit>
#include <map>
#include <set>

#include "lib/common/base/bytes.h"

namespace cantle::route {
namespace {

std::vector<Server> equal_servers(size_t count, size_t racks = 0) {
  std::vector<Server> servers;
  for (size_t i = 0; i < count; ++i)
    servers.push_back({.id = {std::to_string(i)}, .rack = racks ? std::to_string(i % racks) : ""});
  return servers;
}

int64_t copies_between(const Table& before, const Table& after) {
  int64_t copies = 0;
  for (size_t p = 0; p < after.size(); ++p)
    for (const Index s : after.row(p)) copies += before.holds(p, s) ? 0 : 1;
  return copies;
}

// Changes one server, or the replica count. At least `policy.replicas` members remain.
void random_event(base::Random& random, std::vector<Server>& servers, Policy& policy, size_t racks) {
  auto& s = servers[random.below(servers.size())];
  const auto members = std::count_if(servers.begin(), servers.end(), [](const Server& x) { return x.member(); });
  switch (random.below(7)) {
    case 0: s.weight = 1 + static_cast<uint32_t>(random.below(400)); break;
    case 1: s.rack = racks && random.below(5) ? std::to_string(random.below(racks)) : ""; break;
    case 2: s.host = std::to_string(random.below(3)); break;
    case 3: policy.replicas = 1 + static_cast<uint32_t>(random.below(std::min<int64_t>(members, 5))); break;
    default: s.dead = !s.dead && members > policy.replicas;
  }
}

void expect_legal_and_balanced(const Table& table, const std::vector<Server>& servers) {
  const Topology topology(servers, table.width);
  const auto rack_name = [](const Server& s) { return s.rack.empty() ? "of " + s.id.name : s.rack; };
  std::set<std::string> all_racks;
  for (const auto& s : servers)
    if (s.member()) all_racks.insert(rack_name(s));
  for (size_t p = 0; p < table.size(); ++p) {
    std::set<std::string> racks;
    for (size_t slot = 0; slot < table.width; ++slot) {
      const Index s = table.row(p)[slot];
      ASSERT_TRUE(topology.member(s));
      ASSERT_TRUE(topology.fits(table.row(p), slot, s));
      racks.insert(rack_name(servers[s]));
    }
    ASSERT_TRUE(all_racks.size() < table.width || racks.size() == table.width);
    ASSERT_TRUE(table.holds(p, table.leaders[p]));
  }
  const auto shares = topology.shares(table.size());
  const auto load = tally(table.cells, servers.size()), led = tally(table.leaders, servers.size());
  for (size_t s = 0; s < servers.size(); ++s) {
    ASSERT_LE(shares[s].high - shares[s].low, 1);
    ASSERT_EQ(shares[s].distance(load[s]), 0) << "server " << s;
    ASSERT_LT(shares[s].distance(led[s] * table.width), table.width) << "leaders of server " << s;
  }
}

// Exhaustive search: the cheapest way to reach every vector of loads, one partition at a time.
int64_t fewest_copies(const Table& before, const std::vector<Server>& servers, uint32_t replicas) {
  const Topology topology(servers, replicas);
  const auto shares = topology.shares(before.size());
  std::vector<std::vector<Index>> rows;
  for (unsigned mask = 0; mask < 1U << servers.size(); ++mask) {
    std::vector<Index> row;
    for (Index s = 0; s < servers.size(); ++s)
      if ((mask >> s & 1) && topology.member(s) && topology.fits(row, row.size(), s)) row.push_back(s);
    if (row.size() == replicas && std::popcount(mask) == std::ssize(row)) rows.push_back(row);
  }
  const auto load_of = [](int64_t loads, Index s) { return loads >> 4 * s & 15; };
  std::map<int64_t, int64_t> best{{0, 0}};
  for (size_t p = 0; p < before.size(); ++p) {
    std::map<int64_t, int64_t> next;
    for (const auto& entry : best)
      for (const auto& row : rows) {
        int64_t loads = entry.first, copies = entry.second;
        for (const Index s : row) {
          loads += int64_t{1} << 4 * s;
          copies += before.holds(p, s) ? 0 : 1;
        }
        bool possible = true;
        const auto left = static_cast<int64_t>(before.size() - p - 1);
        for (Index s = 0; s < servers.size(); ++s)
          possible &= load_of(loads, s) <= shares[s].high && load_of(loads, s) + left >= shares[s].low;
        if (!possible) continue;
        auto& known = next.try_emplace(loads, copies).first->second;
        known = std::min(known, copies);
      }
    best = std::move(next);
  }
  int64_t fewest = INT64_MAX;
  for (const auto& entry : best) fewest = std::min(fewest, entry.second);
  return fewest;
}

TEST(Planner, histories_stay_legal_balanced_and_deterministic) {
  for (uint64_t seed = 0; seed < 100; ++seed) {
    base::SeededRandom random(seed);
    const size_t racks = random.below(6);
    auto servers = equal_servers(3 + random.below(14), racks);
    Policy policy{.seed = seed};
    Table table(1 + random.below(100), 0);
    for (int event = 0; event < 20; ++event) {
      SCOPED_TRACE(testing::Message() << "seed " << seed << " event " << event);
      const Plan next = plan(table, servers, policy);
      ASSERT_NO_FATAL_FAILURE(expect_legal_and_balanced(next.table, servers));
      ASSERT_EQ(next.copies, copies_between(table, next.table));
      ASSERT_GE(next.copies, next.minimum);
      ASSERT_EQ(plan(table, servers, policy).table, next.table);
      ASSERT_EQ(plan(next.table, servers, policy).table, next.table);
      table = next.table;
      random_event(random, servers, policy, racks);
    }
  }
}

// Pins the output across compilers and releases. If a deliberate change breaks this, raise kAlgorithm.
TEST(Planner, the_algorithm_number_identifies_the_results) {
  base::SeededRandom random(7);
  auto servers = equal_servers(9, 4);
  Policy policy;
  Table table(64, 0);
  std::string history;
  for (int event = 0; event < 60; ++event) {
    random_event(random, servers, policy, 4);
    policy.placement = event < 50 ? Placement::spread : Placement::ring;
    table = plan(table, servers, policy).table;
    for (const auto* list : {&table.cells, &table.leaders})
      for (const Index s : *list) base::put_u32_be(history, s);
  }
  EXPECT_EQ(std::pair(kAlgorithm, base::crc32c(history)), std::pair(3U, 2413585955U));
}

TEST(Planner, no_balanced_table_needs_fewer_copies) {
  for (uint64_t seed = 0; seed < 150; ++seed) {
    base::SeededRandom random(seed);
    const size_t racks = random.below(5);
    auto servers = equal_servers(4 + random.below(3), racks);
    Policy policy{.seed = seed};
    Table table(2 + random.below(6), 0);
    for (int round = 0; round < 8; ++round) {
      for (auto n = 1 + random.below(4); n > 0; --n) random_event(random, servers, policy, racks);
      const Plan next = plan(table, servers, policy);
      ASSERT_EQ(next.copies, fewest_copies(table, servers, policy.replicas)) << "seed " << seed << " round " << round;
      table = next.table;
    }
  }
}

TEST(Planner, arrivals_and_departures_move_only_that_servers_replicas) {
  for (uint64_t seed = 0; seed < 10; ++seed) {
    base::SeededRandom random(seed);
    auto servers = equal_servers(10);
    for (size_t s = 3; s < servers.size(); ++s) servers[s].dead = true;
    Table table = plan(Table(512, 0), servers, {}).table;
    for (int event = 0, members = 3; event < 20; ++event) {
      const auto s = random.below(servers.size());
      if (!servers[s].dead && members == 3) continue;
      servers[s].dead = !servers[s].dead;
      members += servers[s].dead ? -1 : 1;
      const Plan next = plan(table, servers, {.seed = seed});
      ASSERT_EQ(next.copies, tally(table.cells, 10)[s] + tally(next.table.cells, 10)[s]) << "seed " << seed;
      ASSERT_EQ(next.copies, next.minimum);
      table = next.table;
    }
  }
}

TEST(Planner, shares_follow_weight_up_to_the_limit_of_each_domain) {
  const auto loads = [](const std::vector<Server>& servers) {
    return tally(plan(Table(120, 0), servers, {}).table.cells, servers.size());
  };
  using Loads = std::vector<int64_t>;
  auto servers = equal_servers(5);
  servers[0].weight = 50;
  EXPECT_EQ(loads(servers), (Loads{40, 80, 80, 80, 80}));
  servers[0].weight = 1000;
  EXPECT_EQ(loads(servers), (Loads{120, 60, 60, 60, 60}));
  servers[0].weight = 300;
  servers[0].host = servers[1].host = "shared";
  EXPECT_EQ(loads(servers), (Loads{90, 30, 80, 80, 80}));
  EXPECT_EQ(loads(equal_servers(5, 3)), (Loads{60, 60, 120, 60, 60}));
  servers = equal_servers(5, 1);
  servers[4].rack = "second";
  EXPECT_EQ(loads(servers), (Loads{60, 60, 60, 60, 120}));
  servers = equal_servers(4);
  for (auto& s : servers) s.host = "only";
  servers[3].rack = "named";
  EXPECT_EQ(loads(servers), (Loads{90, 90, 90, 90}));
}

TEST(Planner, replicas_share_a_rack_rather_than_a_host) {
  auto servers = equal_servers(10);
  for (size_t s = 0; s < servers.size(); ++s) {
    servers[s].host = std::to_string(s / 2);
    servers[s].rack = s < 2 ? "small" : "large";
  }
  const Table table = plan(Table(20, 0), servers, {.replicas = 5}).table;
  for (size_t p = 0; p < table.size(); ++p) {
    std::set<Index> hosts;
    for (const Index s : table.row(p)) hosts.insert(s / 2);
    EXPECT_EQ(hosts.size(), 5U);
  }
}

TEST(Planner, a_repair_moves_only_lost_replicas_and_none_to_a_server_that_is_down) {
  for (uint64_t seed = 0; seed < 30; ++seed) {
    const Table before = plan(Table(40, 0), equal_servers(5), {.seed = seed}).table;
    auto servers = equal_servers(8, seed % 5);
    servers[1].dead = true;
    servers[2].live = false;
    const Plan next = plan(before, servers, {.seed = seed});
    EXPECT_EQ(next.copies, 24);
    EXPECT_EQ(tally(next.table.cells, 8)[2], 24);
    for (size_t p = 0; p < before.size(); ++p)
      for (const Index s : before.row(p)) ASSERT_EQ(next.table.holds(p, s), s != 1);
  }
}

TEST(Planner, ring_followers_are_the_leaders_neighbours) {
  Table table(420, 0);
  for (Index count = 3; count <= 7; ++count) {
    table = plan(table, equal_servers(count), {.placement = Placement::ring}).table;
    EXPECT_EQ(tally(table.leaders, count), std::vector<int64_t>(count, 420 / count));
    for (size_t p = 0; p < table.size(); ++p)
      for (const Index step : {0U, 1U, count - 1}) ASSERT_TRUE(table.holds(p, (table.leaders[p] + step) % count));
  }
}

TEST(Planner, a_ring_is_legal_and_stable_with_and_without_stored_leaders) {
  for (uint64_t seed = 0; seed < 30; ++seed) {
    base::SeededRandom random(seed);
    auto servers = equal_servers(3 + random.below(8), seed % 5);
    Policy policy{.placement = Placement::ring, .seed = seed};
    Table table(50, 0);
    for (int event = 0; event < 10; ++event) {
      random_event(random, servers, policy, seed % 5);
      table = plan(table, servers, policy).table;
      const Topology topology(servers, policy.replicas);
      for (size_t cell = 0; cell < table.cells.size(); ++cell)
        ASSERT_TRUE(topology.fits(table.row(cell / table.width), cell % table.width, table.cells[cell]));
      ASSERT_EQ(plan(table, servers, policy).table, table);
      table.leaders.assign(table.size(), kNone);
      ASSERT_EQ(plan(table, servers, policy).copies, 0);
    }
  }
}

}  // namespace
}  // namespace cantle::route
