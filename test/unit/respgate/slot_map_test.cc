// The assignment of hash slots to gateways, and the redirections that follow from it.
#include "cmd/respgate/shared/logic/slot_map.h"

#include <gtest/gtest.h>

#include <map>
#include <set>

#include "lib/common/base/random.h"
#include "lib/common/model/map/hash_slots.h"

namespace cantle::respgate {
namespace {

using namespace std::chrono_literals;
using SlotNode = SlotMap::Node;
constexpr uint16_t kAllSlots = model::kHashSlots;

struct GatewaySite {
  Gateways live{};
  Roster roster{};

  void add(const std::string& host, uint16_t instance, std::vector<std::string> servers, bool has_replica = true) {
    const auto port = [&](int first) { return static_cast<uint16_t>(first + instance); };
    const uint64_t id = roster.members.size() + 1;
    live.push_back({id, host, port(6379), port(7379), true});
    roster.members.push_back(
        {host, port(6379), port(7379), 0, 0, has_replica ? port(9379) : uint16_t{0}, id, std::move(servers)});
  }
  // Equal partitions, led by the servers in turn.
  void place(size_t partitions, std::vector<std::string> servers) {
    roster.placement = {.servers = std::move(servers)};
    for (size_t i = 0; i < partitions; ++i)
      roster.placement.runs.push_back({static_cast<uint16_t>(i * model::kHashSlots / partitions),
                                       static_cast<uint16_t>(i % roster.placement.servers.size())});
  }
  const std::string& server_of(size_t slot) const {
    const auto& runs = roster.placement.runs;
    const auto after = std::ranges::upper_bound(runs, slot, {}, &Placement::Run::first_slot);
    return roster.placement.servers[std::prev(after)->server];
  }
  SlotMap map(const SlotMap& previous = {}, base::Instant now = {}) const { return {live, roster, previous, now}; }
  GatewaySite without(const std::string& host) const {
    auto rest = *this;
    std::erase_if(rest.live, [&](const Gateway& gateway) { return gateway.host == host; });
    return rest;
  }
};

GatewaySite three_hosts(uint16_t gateways_per_host) {
  GatewaySite site;
  for (const std::string host : {"a", "b", "c"})
    for (uint16_t instance = 0; instance < gateways_per_host; ++instance)
      site.add(host, instance, {host + "1", host + "2"});
  site.place(48, {"a1", "a2", "b1", "b2", "c1", "c2"});
  return site;
}

TEST(RespSlotMap, only_the_slots_of_a_new_gateway_move) {
  GatewaySite site;
  site.add("host1", 0, {}, false);
  for (size_t count = 2; count <= 8; ++count) {
    const auto before = site.map();
    site.add("host" + std::to_string(count), 0, {}, false);
    std::swap(site.roster.members.front(), site.roster.members.back());
    const auto after = site.map();
    size_t moved = 0;
    for (uint16_t slot = 0; slot < kAllSlots; ++slot) {
      const bool is_new = after.owner(slot).host == site.live.back().host;
      moved += is_new;
      ASSERT_TRUE(is_new || after.owner(slot).name == before.owner(slot).name);
    }
    EXPECT_NEAR(static_cast<double>(moved * count) / model::kHashSlots, 1, 0.4) << count;
  }
}

TEST(RespSlotMap, the_gateways_of_a_host_divide_its_servers) {
  for (uint16_t gateways = 1; gateways <= 5; ++gateways) {
    const auto site = three_hosts(gateways);
    const auto map = site.map();
    std::map<std::string, std::set<std::string>> servers;
    std::map<std::string, double> slots;
    for (uint16_t slot = 0; slot < kAllSlots; ++slot) {
      ASSERT_TRUE(site.server_of(slot).starts_with(map.owner(slot).host));
      servers[map.owner(slot).name].insert(site.server_of(slot));
      ++slots[map.owner(slot).name];
    }
    ASSERT_EQ(slots.size(), site.live.size());
    for (const auto& [name, count] : slots) {
      EXPECT_NEAR(count * 3 * gateways / model::kHashSlots, 1, 0.25) << gateways;
      EXPECT_LE(servers[name].size(), gateways % 2 == 0 ? 1U : 2U) << gateways;
    }
  }
}

TEST(RespSlotMap, a_gateway_without_servers_gets_the_slots_of_hosts_without_gateways) {
  GatewaySite site;
  site.add("a", 0, {"a1"});
  site.add("app", 0, {});
  site.place(6, {"a1", "b1", "c1"});
  const auto map = site.map();
  for (uint16_t slot = 0; slot < kAllSlots; ++slot)
    ASSERT_EQ(map.owner(slot).host, site.server_of(slot) == "a1" ? "a" : "app");
}

TEST(RespSlotMap, the_primaries_of_an_old_map_cover_each_slot_once_while_any_host_is_down) {
  const auto site = three_hosts(2);
  std::vector<SlotMap> maps;
  for (const char* host : {"", "a", "b", "c"}) maps.push_back(site.without(host).map());
  for (const auto& known : maps)
    for (const auto& current : maps) {
      std::set<std::string> primaries;
      for (const auto& run : known.runs()) primaries.insert(run.node->name);
      std::vector<int> covered(model::kHashSlots);
      for (const auto& name : primaries) {
        const auto node = current.seen_from(name);
        for (size_t slot = 0; slot < covered.size(); ++slot) covered[slot] += node.owns_slot(slot);
      }
      EXPECT_EQ(std::ranges::count(covered, 1), model::kHashSlots);
    }
}

TEST(RespSlotMap, a_scan_with_an_old_map_covers_every_slot_or_is_refused) {
  const auto site = three_hosts(1);
  const auto with_live = [&](unsigned hosts) {
    auto part = site;
    std::erase_if(part.live, [&](const Gateway& gateway) { return (hosts >> (gateway.id - 1) & 1U) == 0; });
    return part;
  };
  constexpr unsigned kAllHosts = 7;
  for (unsigned earlier = 1; earlier <= kAllHosts; ++earlier)
    for (unsigned later = earlier; later <= kAllHosts; ++later) {
      if ((later & earlier) != earlier) continue;
      const auto known = with_live(earlier).map(), current = with_live(later).map(known);
      const auto is_refused = [&](const SlotMap& map, uint64_t returns) {
        std::set<std::string> primaries;
        for (const auto& run : map.runs()) primaries.insert(run.node->name);
        return std::ranges::any_of(primaries, [&](const std::string& name) {
          return current.seen_from(name).may_have_partial_map(returns, false);
        });
      };
      std::set<uint16_t> missed;
      for (const auto& run : current.runs()) missed.insert(run.node->shard);
      for (const auto& run : known.runs()) missed.erase(run.node->shard);
      EXPECT_EQ(is_refused(known, known.returns()), !missed.empty()) << earlier << ' ' << later;
      if (later == kAllHosts) {  // also through new connections
        EXPECT_EQ(is_refused(known, current.returns()), !missed.empty()) << earlier;
      }
      EXPECT_FALSE(is_refused(current, current.returns())) << earlier << ' ' << later;
    }
}

TEST(RespSlotMap, only_the_former_owner_loses_a_slot_in_a_failover_or_a_return) {
  const auto site = three_hosts(1);
  const auto all = site.map(), without = site.without("c").map();
  for (const auto& [before, after] : {std::pair(&all, &without), std::pair(&without, &all)})
    for (const auto& node : all.nodes()) {
      const auto old_view = before->seen_from(node.name), view = after->seen_from(node.name);
      for (uint16_t slot = 0; slot < kAllSlots; slot += kAllSlots / 64)
        ASSERT_EQ(view.has_lost(slot, old_view), old_view.owner(slot).self && !view.owner(slot).self);
    }
}

TEST(RespSlotMap, a_replica_stands_in_after_a_full_restart_but_not_for_replaced_gateways) {
  const auto shards_after_start = [](const std::string& host) {
    auto roster = three_hosts(1).roster;
    const Gateways live{{9, host, 6379, 7379, true}};
    roster.update({host, 6379, 7379, 0, 0, 9379, 9}, live);
    const SlotMap map(live, roster, {}, {});
    std::set<uint16_t> shards;
    for (const auto& run : map.runs()) shards.insert(run.node->shard);
    return shards;
  };
  EXPECT_EQ(shards_after_start("a"), (std::set<uint16_t>{0, 2}));
  EXPECT_EQ(shards_after_start("d"), std::set<uint16_t>{3});
}

TEST(RespSlotMap, a_replica_loses_a_slot_that_leaves_its_shard) {
  auto site = three_hosts(1);
  const auto before = site.map();
  site.place(1, {"a1"});
  const auto after = site.map();
  for (const auto& node : before.nodes()) {
    const auto old_view = before.seen_from(node.name), view = after.seen_from(node.name);
    for (uint16_t slot = 0; slot < kAllSlots; slot += 100)
      ASSERT_EQ(view.has_lost(slot, old_view), old_view.owns_slot(slot) && before.owner(slot).host != "a");
  }
}

// Each gateway reads the shared state at its own times, sometimes late, while slots move and hosts fail.
TEST(RespSlotMap, redirections_end_whatever_each_gateway_knows) {
  base::SeededRandom random(1);
  const std::vector<std::string> hosts{"a", "b", "c"};
  struct Known {
    SlotMap map{};
    base::Instant at{};
  };
  std::map<std::string, Known> known;
  auto site = three_hosts(1), state = site;
  size_t redirections = 0;
  for (base::Instant now = base::Instant() + 1h, end = now + 100s; now < end; now = now + 250ms) {
    if (random.chance(0.08)) {
      for (auto& run : site.roster.placement.runs) run.server = static_cast<uint16_t>(random.below(6));
      state = site.without(random.chance(0.3) ? hosts[random.below(3)] : "");
    }
    for (const auto& host : hosts)
      if (random.chance(0.35) || !known.contains(host)) known[host] = {state.map(known[host].map, now), now};
    const auto slot = static_cast<uint16_t>(random.below(model::kHashSlots));
    for (const auto& host : hosts) {
      const SlotNode* node = &known[host].map.nodes()[random.below(6)];
      for (int hops = 0; node != nullptr; ++hops, redirections += node != nullptr) {
        ASSERT_LT(hops, 2);
        const auto& [map, at] = known[node->host];
        const auto seen = map.seen_from(node->name);
        const auto* next = seen.redirect(slot, {.strict = true}, at, now);
        node = next != nullptr ? &map.owner(slot) : nullptr;
      }
    }
  }
  EXPECT_GT(redirections, 100U);
}

TEST(RespPlacement, only_a_newer_map_that_moves_a_slot_replaces_it) {
  Placement stored{{5}, {"p1"}, {{0, 0}}};
  stored.follow({{9}, {"p1"}, {{0, 0}}});
  stored.follow({{4}, {"p2"}, {{0, 0}}});
  EXPECT_EQ(stored, (Placement{{5}, {"p1"}, {{0, 0}}}));
  stored.follow({{6}, {"p2"}, {{0, 0}}});
  EXPECT_EQ(stored.servers[0], "p2");
}

}  // namespace
}  // namespace cantle::respgate
