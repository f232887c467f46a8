#include "cmd/respgate/shared/logic/roster.h"

#include <algorithm>

namespace cantle::respgate {

namespace {

bool share_an_address(const Member& a, const Member& b) {
  const auto ports = [](const Member& m) {
    return std::array{m.port, m.cluster_port, m.sentinel_port, m.replica_port, m.cluster_replica_port};
  };
  return a.host == b.host && std::ranges::any_of(ports(a), [&](uint16_t port) {
           return port != 0 && std::ranges::count(ports(b), port) != 0;
         });
}

}  // namespace

bool Member::is(const Gateway& gateway) const {
  return host == gateway.host && port == gateway.port && cluster_port == gateway.cluster_port;
}

bool Member::is_live(const Gateways& live) const {
  return std::ranges::any_of(live, [this](const Gateway& gateway) { return is(gateway); });
}

void Roster::update(const Member& self, const Gateways& live) {
  const auto enter = [&](const Member& member) {
    // Two live gateways can announce the same address, and must not keep replacing each other.
    std::erase_if(members,
                  [&](const Member& other) { return share_an_address(member, other) && !other.is_live(live); });
    const Gateway addresses{.host = member.host, .port = member.port, .cluster_port = member.cluster_port};
    const auto found = std::ranges::find_if(members, [&](const Member& other) { return other.is(addresses); });
    return found != members.end() ? found : members.insert(members.end(), member);
  };
  for (const auto& gateway : live)
    if (gateway.sentinel || gateway.cluster_port != 0) enter({gateway.host, gateway.port, gateway.cluster_port});
  const Gateway own{.host = self.host, .port = self.port, .cluster_port = self.cluster_port};
  // Of several live processes that announce one address, the newest keeps the entry.
  const auto newest = std::find_if(live.rbegin(), live.rend(), [&](const Gateway& other) { return self.is(other); });
  if (newest != live.rend() && newest->id == self.id &&
      std::ranges::any_of(members, [&](const Member& member) { return member.is(own); }))
    *enter(self) = self;
  for (auto next = members.begin(); members.size() > kGatewaysMax && next != members.end();)
    next = next->is_live(live) ? next + 1 : members.erase(next);
}

bool Roster::add_name(const std::string& name) {
  if (std::ranges::count(names, name) != 0) return true;
  if (!is_service_name(name) || name.size() > kNameBytesMax || names.size() >= kNamesMax) return false;
  names.push_back(name);
  return true;
}

bool is_service_name(std::string_view name) {
  return !name.empty() && std::ranges::all_of(name, [](char c) { return c > ' ' && c <= '~'; });
}

}  // namespace cantle::respgate
