#include "lib/client/hosts/server_hosts.h"

#include <algorithm>
#include <cctype>

#include "lib/io/address.h"

namespace cantle::hosts {

// A map that has lost members is still held to the default number of copies.
constexpr size_t kMapCopies = 3;

std::string canonical_name(std::string host) {
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  if (host.ends_with('.')) host.pop_back();
  for (auto& c : host) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return host;
}

ServerHosts::ServerHosts(const std::map<model::ServerId, Server>& servers) {
  for (const auto& [id, server] : servers)
    if (const auto address = io::parse_address(server.address); address && !address->host.empty()) {
      hosts_[id] = canonical_name(address->host);
      by_system_name_[server.system_name].insert(hosts_[id]);
    }
  for (const auto& [id, server] : servers) {
    const auto& host = hosts_.try_emplace(id, of_system(server.system_name)).first->second;
    if (!host.empty()) (server.role == coord::Role::partd ? partd_hosts_ : mdserver_hosts_).insert(host);
  }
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

}  // namespace cantle::hosts
