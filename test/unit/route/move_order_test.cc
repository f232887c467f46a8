#include "lib/control/route/move_order.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "lib/common/base/random.h"
#include "lib/control/route/topology.h"

namespace cantle::route {
namespace {

using ServerList = std::vector<model::ServerId>;

// A server's host is the first letter of its name.
FailureDomains hosts_by_letter(const ServerList& servers) {
  FailureDomains domains;
  for (const auto& id : servers) domains.hosts[id] = id.name.substr(0, 1);
  return domains;
}

TEST(MoveOrder, replacements_are_paired_by_host_rather_than_by_slot) {
  model::Partition p;
  for (const char* name : {"a1", "b1", "c1"}) p.assignments.emplace_back().server = {name};
  const ServerList goal{{"b2"}, {"a2"}, {"c1"}};
  EXPECT_EQ(safe_replacements(p, goal, hosts_by_letter({{"a1"}, {"a2"}, {"b1"}, {"b2"}, {"c1"}})),
            (std::vector<Replacement>{{{"a1"}, {"a2"}}, {{"b1"}, {"b2"}}}));
  EXPECT_EQ(replacements(p, goal), (std::vector<Replacement>{{{"a1"}, {"b2"}}, {{"b1"}, {"a2"}}}));
}

TEST(MoveOrder, a_replica_that_shares_a_host_is_added_last_and_removed_first) {
  const ServerList five{{"a1"}, {"b1"}, {"c1"}, {"a2"}, {"d1"}}, three(five.begin(), five.begin() + 3);
  const auto domains = hosts_by_letter(five);
  EXPECT_EQ(safe_moves(three, {}, five, domains), (std::vector<Replacement>{{{}, {"d1"}}}));
  EXPECT_EQ(safe_moves(five, ServerList{{"d1"}, {"a2"}}, three, domains).front(), (Replacement{{"a2"}, {}}));
}

// Random hosts and racks, and random sets of servers that respect their limits.
struct RandomSite {
  explicit RandomSite(uint64_t seed) : random(seed), replicas(random.chance(0.5) ? 3 : 5) {
    const size_t hosts = 2 + random.below(6), racks = random.below(5);
    for (size_t i = 0; i < 3 * hosts; ++i) {
      const auto rack = racks == 0 ? "" : std::to_string(i % hosts % racks);
      const auto& s = servers.emplace_back(Server{{std::to_string(i)}, rack, "h" + std::to_string(i % hosts)});
      domains.hosts[s.id] = s.host;
      domains.racks[s.id] = s.rack;
    }
  }
  bool legal(const ServerList& list) const {
    const Topology topology(servers, replicas);
    std::vector<Index> row;
    for (const auto& id : list) {
      const auto server = static_cast<Index>(std::stoul(id.name));
      if (!topology.fits(row, row.size(), server)) return false;
      row.push_back(server);
    }
    return true;
  }
  ServerList draw() {
    ServerList list;
    while (list.size() < replicas) {
      list.push_back(servers[random.below(servers.size())].id);
      if (!legal(list)) list.pop_back();
    }
    return list;
  }

  base::SeededRandom random;
  uint32_t replicas;
  std::vector<Server> servers;
  FailureDomains domains;
};

TEST(MoveOrder, any_order_of_safe_moves_reaches_the_goal_within_the_limits_of_hosts_and_racks) {
  for (uint64_t seed = 0; seed < 3000; ++seed) {
    RandomSite site(seed);
    auto current = site.draw();
    const auto goal = site.draw();
    while (!std::ranges::is_permutation(current, goal)) {
      auto sources = current;
      std::erase_if(sources, [&](const auto& id) { return std::ranges::count(goal, id) != 0; });
      if (site.random.chance(0.3)) sources = {sources[site.random.below(sources.size())]};  // as in a repair
      const auto moves = safe_moves(current, sources, goal, site.domains);
      ASSERT_FALSE(moves.empty()) << "seed " << seed;
      const auto& move = moves[site.random.below(moves.size())];
      std::ranges::replace(current, move.from, move.to);
      ASSERT_TRUE(site.legal(current)) << "seed " << seed;
    }
  }
}

}  // namespace
}  // namespace cantle::route
