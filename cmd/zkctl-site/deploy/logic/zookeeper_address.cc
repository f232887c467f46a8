#include "cmd/zkctl-site/deploy/logic/zookeeper_address.h"

#include <algorithm>
#include <iterator>

namespace cantle::deploy {
namespace {

bool is_loopback_ip(const std::string& ip) { return ip.starts_with("127.") || ip == "::1"; }
bool is_ipv6(const std::string& ip) { return ip.contains(':'); }

// Java connects to an IPv4 address if the name has one, and tries no other.
void add_dialled(Words ips, Words& candidates) {
  std::erase_if(ips, is_loopback_ip);
  if (!std::ranges::all_of(ips, is_ipv6)) std::erase_if(ips, is_ipv6);
  std::ranges::copy(ips, std::back_inserter(candidates));
}

Words named_addresses(const State& state, const HostState& host) {
  Words dialled, own;
  for (const auto& other : state.hosts)
    add_dialled(other.facts.about("resolves", host.address), other.number == host.number ? own : dialled);
  add_dialled(host.addresses_here, dialled);
  // The peers would never connect to an address of the other family.
  for (const auto& ip : own)
    if (dialled.empty() || is_ipv6(ip) == is_ipv6(dialled[0])) dialled.push_back(ip);
  return dialled;
}

}  // namespace

ZooKeeperAddress choose_zookeeper_address(const State& state, const HostState& host) {
  const auto is_local = [&](const std::string& ip) { return host.facts.has("address", ip); };
  if (const auto& given = host.zookeeper_address; !given.empty()) {
    if (is_local(given)) return {.address = given};
    return {.problem = "it does not have the address " + given + "; bring that up, or correct its zoo.address"};
  }
  const auto bound = host.facts.one("zookeeper-bound"), stored = host.facts.one("zookeeper-address");
  auto candidates = named_addresses(state, host);
  // A peer that is skipped may be the only one that knows the name.
  const bool keeps_stored = !state.skipped.empty() || std::ranges::count(candidates, stored) > 0;
  if (!stored.empty()) candidates.insert(keeps_stored ? candidates.begin() : candidates.end(), stored);
  if (host.facts.has("serving", "zookeeper") && !bound.empty() && !is_loopback_ip(bound)) candidates.push_back(bound);
  if (candidates.empty()) return {};
  const auto found = std::ranges::find_if(candidates, is_local);
  if (found == candidates.end())
    return {.problem = "ZooKeeper needs the address " + candidates[0] +
                       ", which the host does not have; bring that up or, behind a NAT, write the host's own address "
                       "to zoo.address beside its cantle.conf"};
  // New members could not join, and the restart that moves it comes only after that.
  if (is_loopback_ip(bound) && host.facts.has("serving", "zookeeper") && state.hosts.size() > 1)
    return {.problem = "its ZooKeeper listens only on " + bound + "; on that host, write " + *found +
                       " to /etc/cantle/zoo.address and restart cantle-zookeeper"};
  return {.address = *found};
}

}  // namespace cantle::deploy
