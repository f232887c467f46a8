#include "cmd/respgate/shared/logic/roster.h"

#include <algorithm>
#include <utility>

namespace cantle::respgate {

namespace {

constexpr size_t kServiceNameBytesMax = 128;
constexpr int kAgingSteps = 24;

bool share_an_address(const Member& a, const Member& b) {
  const auto ports = [](const Member& m) {
    return std::array{m.port, m.cluster_port, m.sentinel_port, m.replica_port, m.cluster_replica_port};
  };
  return a.host == b.host && std::ranges::any_of(ports(a), [&](uint16_t port) {
           return port != 0 && std::ranges::count(ports(b), port) != 0;
         });
}

// Whether Cluster is served by new gateways alone.
bool has_only_new_nodes(const std::vector<Member>& members, const Gateways& live) {
  const auto is_node = [](const Gateway& gateway) { return gateway.cluster_port != 0; };
  const auto is_live_node = [&](const Member& member) { return member.cluster_port != 0 && member.is_live(live); };
  return std::ranges::any_of(live, is_node) && std::ranges::none_of(members, is_live_node);
}

}  // namespace

bool Member::is(const Gateway& gateway) const {
  return host == gateway.host && port == gateway.port && cluster_port == gateway.cluster_port;
}

bool Member::is_live(const Gateways& live) const {
  return std::ranges::any_of(live, [this](const Gateway& gateway) { return is(gateway); });
}

void Roster::update(const Member& self, const Gateways& live) {
  // The earlier gateways were replaced, not restarted, so no replica should bring their shards back. A member without a
  // replica port has no replica either. One that does return writes its port again.
  if (has_only_new_nodes(members, live))
    for (auto& member : members) member.cluster_replica_port = 0;
  const auto enter = [&](const Member& member) {
    // Two live gateways can announce the same address, and must not keep replacing each other.
    std::erase_if(members,
                  [&](const Member& other) { return share_an_address(member, other) && !other.is_live(live); });
    const Gateway addresses{.host = member.host, .port = member.port, .cluster_port = member.cluster_port};
    const auto found = std::ranges::find_if(members, [&](const Member& other) { return other.is(addresses); });
    return found != members.end() ? found : members.insert(members.end(), member);
  };
  for (const auto& gateway : live)
    if (gateway.sentinel || gateway.cluster_port != 0)
      enter({gateway.host, gateway.port, gateway.cluster_port})->down_s = 0;
  const Gateway own{.host = self.host, .port = self.port, .cluster_port = self.cluster_port};
  // Of several live processes that announce one address, the newest keeps the entry.
  const auto newest = std::find_if(live.rbegin(), live.rend(), [&](const Gateway& other) { return self.is(other); });
  if (newest != live.rend() && newest->id == self.id &&
      std::ranges::any_of(members, [&](const Member& member) { return member.is(own); }))
    *enter(self) = self;
  for (auto next = members.begin(); members.size() > kGatewaysMax && next != members.end();)
    next = next->is_live(live) ? next + 1 : members.erase(next);
}

void Roster::add_name(const std::string& name) {
  use_name(name);
  if (std::ranges::count(names, name) != 0) return;
  if (names.size() >= kNamesMax) {
    const auto unused = [this](const std::string& other) { return unused_s.contains(other) ? unused_s.at(other) : 0; };
    const auto replaced = std::ranges::max_element(names.rbegin(), names.rend(), {}, unused);
    unused_s.erase(*replaced);
    names.erase(std::prev(replaced.base()));
  }
  names.push_back(name);
}

void Roster::age(const Gateways& live, std::chrono::seconds limit) {
  const auto is_down = [&](const Member& member) { return !member.is_live(live); };
  if (names.empty() && std::ranges::none_of(members, is_down)) return;
  const auto step = static_cast<uint64_t>(aging_step(limit).count()), limit_s = static_cast<uint64_t>(limit.count());
  ++steps;
  for (auto& member : members) member.down_s = is_down(member) ? member.down_s + step : 0;
  std::erase_if(members, [&](const Member& member) { return member.down_s > limit_s; });
  auto before = std::exchange(unused_s, {});
  for (const auto& name : names)
    if (before[name] + step <= limit_s) unused_s[name] = before[name] + step;
  std::erase_if(names, [this](const std::string& name) { return !unused_s.contains(name); });
}

std::chrono::seconds aging_step(std::chrono::seconds limit) {
  return std::max(limit / kAgingSteps, std::chrono::seconds(1));
}

bool is_service_name(std::string_view name) {
  return !name.empty() && name.size() <= kServiceNameBytesMax &&
         std::ranges::all_of(name, [](char c) { return c > ' ' && c <= '~'; });
}

}  // namespace cantle::respgate
