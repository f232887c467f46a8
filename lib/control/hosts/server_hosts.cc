#include "lib/control/hosts/server_hosts.h"

#include <algorithm>
#include <cctype>

#include "lib/common/io/address.h"

namespace cantle::hosts {

// A map that has lost members is still held to the default number of copies.
constexpr size_t kMapCopies = 3;
constexpr size_t kJoinedHostsMin = 3;

std::string canonical_name(std::string host) {
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  if (host.ends_with('.')) host.pop_back();
  for (auto& c : host) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return host;
}

ServerHosts::ServerHosts(const std::map<model::ServerId, Server>& servers) {
  std::set<std::string> addresses, system_names;
  std::set<model::ServerId> without_address;
  bool loopback = true;
  for (const auto& [id, server] : servers) {
    if (!server.dead && !server.system_name.empty()) system_names.insert(server.system_name);
    if (const auto address = io::parse_address(server.address); address && !address->host.empty()) {
      addresses.insert(hosts_[id] = canonical_name(address->host));
      loopback = loopback && io::is_loopback(*address);
    } else {
      without_address.insert(id);
    }
  }
  if (loopback && addresses.size() == 1 && system_names.size() > 1)
    for (auto& [id, host] : hosts_)
      if (const auto& name = servers.at(id).system_name; !name.empty()) host = canonical_name(name);
  join_interfaces(servers);
  for (const auto& [id, host] : hosts_) by_system_name_[servers.at(id).system_name].insert(host);
  for (const auto& id : without_address) {
    const auto& name = servers.at(id).system_name;
    hosts_[id] = of_system(name);
    if (by_system_name_.contains(name) && by_system_name_.at(name).size() > 1) unlocated_.insert(id);
  }
  for (const auto& [id, host] : hosts_)
    if (!host.empty()) (servers.at(id).role == coord::Role::partd ? partd_hosts_ : mdserver_hosts_).insert(host);
  choose_racks(servers, without_address);
}

void ServerHosts::join_interfaces(const Servers& servers) {
  std::map<std::string, std::set<std::string>> addresses, racks;  // by system host name
  for (const auto& [id, host] : hosts_) {
    const auto& server = servers.at(id);
    if (server.system_name.empty()) continue;
    addresses[server.system_name].insert(host);
    if (!server.rack.empty()) racks[server.system_name].insert(server.rack);
  }
  for (const auto& [name, list] : addresses)
    if (racks[name].size() <= 1)
      for (const auto& address : list) aliases_.try_emplace(address, of_address(*list.begin()));
  std::set<std::string> joined;
  for (const auto& [id, server] : servers) {
    if (server.role != coord::Role::partd || server.dead) continue;
    if (hosts_.contains(id))
      joined.insert(of_address(hosts_.at(id)));
    else if (!addresses.contains(server.system_name))
      joined.insert(server.system_name);
  }
  if (joined.size() < kJoinedHostsMin) aliases_.clear();
  for (auto& [id, host] : hosts_) host = of_address(host);
}

// The host of a server without an address is a guess, so that server keeps any rack that it has, and its rack counts
// only if the host has no other.
void ServerHosts::choose_racks(const Servers& servers, const std::set<model::ServerId>& without_address) {
  std::map<std::string, std::map<std::string, std::pair<int, int>>> votes;  // by host and rack
  std::set<std::string> in_use;
  for (const auto& [id, server] : servers) {
    racks_[id] = server.rack;
    const auto host = for_placement(id);
    if (server.role != coord::Role::partd || server.dead || host.empty()) continue;
    in_use.insert(host);
    if (server.rack.empty()) continue;
    auto& [known, guessed] = votes[host][server.rack];
    ++(without_address.contains(id) ? guessed : known);
  }
  if (in_use.size() <= 1) return;
  for (const auto& [id, server] : servers) {
    const auto racks = votes.find(for_placement(id));
    if (server.role != coord::Role::partd || racks == votes.end()) continue;
    if (without_address.contains(id) && !server.rack.empty()) continue;
    const auto fewer = [](const auto& a, const auto& b) { return a.second < b.second; };
    racks_[id] = std::max_element(racks->second.begin(), racks->second.end(), fewer)->first;
  }
}

std::string ServerHosts::of_address(const std::string& name) const {
  const auto it = aliases_.find(name);
  return it == aliases_.end() ? name : it->second;
}

std::set<std::string> ServerHosts::names_of(const std::string& host) const {
  std::set<std::string> names{host};
  for (const auto& [address, name] : aliases_)
    if (name == host) names.insert(address);
  return names;
}

std::string ServerHosts::of(const model::ServerId& id) const {
  const auto it = hosts_.find(id);
  return it == hosts_.end() ? "" : it->second;
}

std::string ServerHosts::of_system(const std::string& system_name) const {
  const auto it = by_system_name_.find(system_name);
  return it != by_system_name_.end() && it->second.size() == 1 ? *it->second.begin() : canonical_name(system_name);
}

route::HostQuorum ServerHosts::map_quorum(const model::TableConfig& config, const Check& check) const {
  const size_t copies = std::max(kMapCopies, config.metadata_servers.size());
  // Dead mdservers stay listed, so only the removal of partition servers shows that the cluster was made smaller.
  const size_t usable = std::min(mdserver_hosts_.size(), partd_hosts_.size());
  return majority_of(config.metadata_servers, route::designed_failures(copies, usable), check);
}

route::HostQuorum ServerHosts::partition_quorum(const std::vector<model::ServerId>& voters, size_t replicas,
                                                const Check& check) const {
  return majority_of(voters, designed_failures(replicas), check);
}

route::HostQuorum ServerHosts::majority_of(const std::vector<model::ServerId>& voters, size_t designed,
                                           const Check& check) const {
  route::HostQuorum quorum{.needed = model::majority(voters.size()), .designed = designed};
  for (const auto& id : voters) quorum.members.push_back({{of(id)}, check(id)});
  return quorum;
}

ServerHosts locate(std::map<model::ServerId, coord::NodeInfo>& infos,
                   const std::map<model::ServerId, coord::Active>& actives) {
  std::map<model::ServerId, ServerHosts::Server> servers;
  for (const auto& [id, info] : infos)
    servers[id] = {info.role, actives.contains(id) ? actives.at(id).tcp : "", info.host, info.rack, info.dead};
  ServerHosts located(servers);
  for (auto& [id, info] : infos) info.rack = located.rack_of(id);
  return located;
}

}  // namespace cantle::hosts
