#include "lib/control/route/copysets.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "lib/common/base/random.h"

namespace cantle::route {
namespace {

// Several tables on servers that arrive host by host.
struct CopysetCluster {
  void add_host(size_t count, const std::string& rack = "", uint32_t weight = 100) {
    const auto host = "h" + std::to_string(servers.size());
    for (size_t i = 0; i < count; ++i) {
      const auto number = static_cast<uint32_t>(servers.size() + 1);
      servers.push_back({{"p" + std::to_string(number)}, rack, host, weight, number});
    }
  }
  void add_hosts(size_t hosts, size_t servers_each = 1, size_t racks = 0) {
    for (size_t h = 0; h < hosts; ++h) add_host(servers_each, racks != 0 ? std::to_string(h % racks) : "");
  }
  // Returns the copies as a percentage of all replicas.
  double replan(Placement placement = Placement::copysets) {
    int64_t copies = 0, cells = 0;
    for (size_t t = 0; t < tables.size(); ++t) {
      Plan next = plan(tables[t], servers, {.replicas = replicas, .placement = placement, .seed = t});
      copies += next.copies;
      cells += std::ssize(next.table.cells);
      tables[t] = std::move(next.table);
    }
    return 100.0 * static_cast<double>(copies) / static_cast<double>(cells);
  }
  size_t most_peers() const {
    std::map<Index, std::set<Index>> partners;
    for (const auto& table : tables)
      for (size_t p = 0; p < table.size(); ++p)
        for (const Index s : table.row(p)) partners[s].insert(table.row(p).begin(), table.row(p).end());
    size_t most = 0;
    for (const auto& [server, list] : partners) most = std::max(most, list.size() - 1);
    return most;
  }

  std::vector<Server> servers;
  std::vector<Table> tables{Table(256, 0), Table(128, 0), Table(64, 0), Table(7, 0), Table(1, 0)};
  uint32_t replicas = 3;
};

TEST(Copysets, peers_do_not_grow_from_12_to_24_servers) {
  for (const size_t per_host : {1, 2, 4})
    for (const size_t racks : {0, 3, 6}) {
      SCOPED_TRACE(testing::Message() << per_host << " servers per host, " << racks << " racks");
      CopysetCluster c;
      c.add_hosts(12 / per_host, per_host, racks);
      c.replan();
      EXPECT_EQ(c.most_peers(), 2U);
      c.add_hosts(12 / per_host, per_host, racks);
      c.replan();
      EXPECT_EQ(c.most_peers(), 2U);
      c.tables.assign(1, Table(256, 0));
      c.replan(Placement::spread);
      EXPECT_GE(c.most_peers(), 12U);
    }
}

TEST(Copysets, an_arrival_or_a_loss_moves_a_few_servers_worth_of_replicas) {
  for (const size_t racks : {0, 7}) {
    CopysetCluster c;
    c.tables.assign(1, Table(2048, 0));
    c.add_hosts(12, 1, racks);
    c.replan();
    while (c.servers.size() < 100) {
      c.add_host(1, racks != 0 ? std::to_string(c.servers.size() % racks) : "");
      const auto count = static_cast<double>(c.servers.size());
      const double moved = c.replan() / 100 * count;
      EXPECT_LE(moved, 3.1) << count << " servers";
      EXPECT_LE(c.most_peers(), 4U);
    }
    for (size_t lost = 0; lost < c.servers.size(); lost += 7) {
      auto smaller = c;
      smaller.servers[lost].dead = true;
      EXPECT_LE(smaller.replan(), 4) << "server " << lost;
    }
  }
}

TEST(Copysets, a_spread_table_adopts_them_with_nearly_the_fewest_copies_that_the_list_allows) {
  for (const size_t count : {6, 12, 13, 24}) {
    CopysetCluster c;
    c.add_hosts(count);
    c.replan(Placement::spread);
    const auto sets = list_copysets(c.servers, 3);
    double needed = 0, replicas = 0;
    for (const auto& table : c.tables)
      for (size_t p = 0; p < table.size(); ++p, replicas += 3) {
        int64_t kept = 0;
        const auto holds = [&](Index s) { return table.holds(p, s); };
        for (const auto& set : sets)
          kept = std::max(kept, std::count_if(set.servers.begin(), set.servers.end(), holds));
        needed += static_cast<double>(3 - kept);
      }
    EXPECT_LE(c.replan(), 1.1 * 100 * needed / replicas) << count << " servers";
    EXPECT_LE(c.most_peers(), 4U);
  }
}

void check_copyset_table(const Table& table, const std::vector<Server>& servers) {
  const Topology topology(servers, table.width);
  std::set<std::vector<Index>> listed;
  for (const auto& set : list_copysets(servers, table.width)) listed.insert(set.servers);
  ASSERT_LE(listed.size(), servers.size());
  for (size_t p = 0; p < table.size(); ++p) {
    ASSERT_TRUE(listed.contains({table.row(p).begin(), table.row(p).end()}));
    ASSERT_TRUE(table.holds(p, table.leaders[p]));
    for (size_t slot = 0; slot < table.width; ++slot)
      ASSERT_TRUE(topology.member(table.row(p)[slot]) && topology.fits(table.row(p), slot, table.row(p)[slot]));
  }
  const auto shares = topology.shares(table.size());
  const auto load = tally(table.cells, servers.size()), led = tally(table.leaders, servers.size());
  for (size_t s = 0; s < servers.size(); ++s) {
    ASSERT_LE(shares[s].distance(load[s]), 1) << "server " << s;
    ASSERT_LT(shares[s].distance(led[s] * table.width), 2 * table.width) << "leaders of server " << s;
  }
}

TEST(Copysets, histories_stay_legal_balanced_and_stable_with_few_peers) {
  for (uint64_t seed = 0; seed < 150; ++seed) {
    base::SeededRandom random(seed);
    const size_t racks = random.below(6), weights = 1 + random.below(3);
    CopysetCluster c;
    c.replicas = std::array{3U, 3U, 3U, 1U, 2U, 5U}[random.below(6)];
    const auto arrive = [&] {
      c.add_host(1 + random.below(4), racks != 0 && random.chance(0.9) ? std::to_string(random.below(racks)) : "",
                 static_cast<uint32_t>(100 * (1 + random.below(weights))));
    };
    while (c.servers.size() < c.replicas + random.below(30)) arrive();
    for (int event = 0; event < 10; ++event) {
      SCOPED_TRACE(testing::Message() << "seed " << seed << " event " << event);
      c.replan();
      for (const auto& table : c.tables) ASSERT_NO_FATAL_FAILURE(check_copyset_table(table, c.servers));
      const auto settled = c.tables;
      c.replan();
      ASSERT_EQ(c.tables, settled);
      int64_t least = INT64_MAX, most = 0, members = 0;
      for (const auto& share : Topology(c.servers, c.replicas).shares(1 << 20))
        if (share.low > 0) least = std::min(least, share.high), most = std::max(most, share.low), ++members;
      const int64_t ratio = (most + least - 1) / least;
      ASSERT_LE(static_cast<int64_t>(c.most_peers()), (ratio + 1) * (c.replicas - 1));
      if (members == c.replicas || random.chance(0.5))
        arrive();
      else
        c.servers[random.below(c.servers.size())].dead = true;
    }
  }
}

}  // namespace
}  // namespace cantle::route
