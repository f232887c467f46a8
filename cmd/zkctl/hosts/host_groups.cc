#include "cmd/zkctl/hosts/host_groups.h"

#include <absl/strings/str_join.h>

#include <algorithm>

#include "lib/base/printable.h"

namespace cantle::zkctl {
namespace {

template <class Replies>
bool has_replied(const Replies& replies, const model::ServerId& id) {
  const auto it = replies.find(id);
  return it != replies.end() && (it->second || it->second.error().code == base::Code::denied);
}

// For a table that lacks replicas or map copies, the hosts of the absent servers.
std::set<std::string> responsible_hosts(const Overview& o, const Problem& problem) {
  if (!problem.host.empty()) return {problem.host};
  std::set<std::string> names;
  for (const auto& t : o.tables) {
    if (t.entry.name != problem.table) continue;
    const auto blame = [&](const model::ServerId& id) {
      if (!o.nodes.contains(id) || !o.nodes.at(id).live() || t.cut_off.contains(id))
        names.insert(o.server_hosts.of(id));
    };
    if (problem.kind == "map-copies") std::ranges::for_each(t.entry.config->metadata_servers, blame);
    if (problem.kind == "missing-replica")
      for (const auto& p : t.map->partitions) std::ranges::for_each(p.assignments, blame, &model::Assignment::server);
  }
  return names;
}

Cause host_down(const std::string& name, const HostSummary& host, const std::vector<const Problem*>& problems) {
  const auto text = "host " + name + " is down: no answer from " + absl::StrJoin(host.processes, ", ");
  Cause cause{{"host-down", "", "", base::printable(text),
               "start the host and its services, or repair its network; if it is permanently lost, replace it as "
               "described in cantle-install(7)",
               name}};
  const auto add_effect = [&](std::string_view kind, const char* label) {
    std::vector<std::string> tables;
    for (const auto* problem : problems)
      if (problem->kind == kind) tables.push_back(problem->table);
    if (!tables.empty()) cause.effects.push_back(label + base::printable(absl::StrJoin(tables, ", ")));
  };
  add_effect("missing-replica", "tables missing a replica: ");
  add_effect("map-copies", "partition maps missing a copy: ");
  return cause;
}

}  // namespace

void locate_servers(Overview& o) {
  std::map<model::ServerId, hosts::ServerHosts::Server> servers;
  for (const auto& [id, node] : o.nodes) {
    auto& server = servers[id];
    server.role = is_partd(node) ? coord::Role::partd : coord::Role::mdserver;
    if (node.info) server = {server.role, "", node.info->host, node.info->rack, node.info->dead};
    if (node.active) server.address = node.active->tcp;
    for (const auto& [peer, reply] : o.processes)
      if (server.address.empty() && reply && reply->last_addresses.contains(id.name))
        server.address = reply->last_addresses.at(id.name);
  }
  o.server_hosts = hosts::ServerHosts(servers);
}

std::map<std::string, HostSummary> summarize_hosts(const Overview& o) {
  std::map<std::string, HostSummary> all;
  const auto add = [&](const std::string& host, const std::string& process, bool answers, bool dead = false) {
    if (host.empty()) return;
    all[host].processes.push_back(process);
    all[host].answering += answers ? 1 : 0;
    all[host].marked_dead += dead ? 1 : 0;
  };
  for (const auto& [id, node] : o.nodes)
    add(o.server_hosts.of(id), id.name,
        has_replied(o.partds, id) || has_replied(o.mdservers, id) || o.stale.contains(id),
        node.info && node.info->dead);
  for (const auto& server : o.ensemble.servers)
    add(o.server_hosts.of_address(server.address.host), server.name(), server.answered);
  for (const auto& problem : o.problems)
    if (all.contains(problem.host)) all[problem.host].has_problem = true;
  return all;
}

std::map<std::string, std::vector<Cause>> group_problems(const Overview& o) {
  static const std::set<std::string> kEffects{"down", "not-answering", "zookeeper-down", "missing-replica",
                                              "map-copies"};
  const auto all = summarize_hosts(o);
  // One absent process says nothing about its host.
  const auto is_down = [&](const std::string& name) {
    return all.contains(name) && all.at(name).answering == 0 && all.at(name).processes.size() > 1;
  };
  std::map<std::string, std::vector<Cause>> groups;
  std::map<std::string, std::vector<const Problem*>> effects;
  for (const auto& problem : o.problems) {
    const auto names = all.size() > 1 ? responsible_hosts(o, problem) : std::set<std::string>();
    if (!names.empty() && kEffects.contains(problem.kind) && std::ranges::all_of(names, is_down))
      for (const auto& name : names) effects[name].push_back(&problem);
    else
      groups[names.size() == 1 ? *names.begin() : ""].push_back({problem});
  }
  for (const auto& [name, problems] : effects)
    groups[name].insert(groups[name].begin(), host_down(name, all.at(name), problems));
  return groups;
}

}  // namespace cantle::zkctl
