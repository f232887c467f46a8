#include "cmd/zkctl/hosts/host_groups.h"

#include <absl/strings/str_join.h>

#include <algorithm>

#include "lib/common/base/printable.h"

namespace cantle::zkctl {
namespace {

template <class Replies>
bool has_replied(const Replies& replies, const model::ServerId& id) {
  const auto it = replies.find(id);
  return it != replies.end() && (it->second || it->second.error().code == base::Code::denied);
}

// For a table that lacks replicas or map copies, the servers that are absent or cut off.
std::set<model::ServerId> responsible_servers(const Overview& o, const Problem& problem, const TableSummary& t) {
  std::set<model::ServerId> ids;
  const auto blame = [&](const model::ServerId& id) {
    if (!o.nodes.contains(id) || !o.nodes.at(id).live() || t.cut_off.contains(id)) ids.insert(id);
  };
  if (problem.kind == "map-copies") std::ranges::for_each(t.entry.config->metadata_servers, blame);
  if (problem.kind == "missing-replica")
    for (const auto& p : t.map->partitions) std::ranges::for_each(p.assignments, blame, &model::Assignment::server);
  return ids;
}

// Replacing a server cannot repair a partition that has lost its majority, or a replica that has no server.
bool needs_recovery(const Problem& problem, const TableSummary& t) {
  return problem.kind == "missing-replica" &&
         (!t.majority_needs.empty() || std::ranges::any_of(t.reach, [](const Reach& r) { return r.unplaced > 0; }));
}

void add_effects(Cause& cause, const std::vector<const Problem*>& problems) {
  constexpr size_t kTablesShown = 10;
  const auto add_effect = [&](std::string_view kind, const char* label) {
    std::vector<std::string> shown;
    size_t count = 0;
    for (const auto* problem : problems) {
      if (problem->kind != kind) continue;
      cause.tables.insert(problem->table);
      if (++count <= kTablesShown) shown.push_back(problem->table);
    }
    const auto more = count > shown.size() ? " and " + std::to_string(count - shown.size()) + " more" : "";
    if (count > 0) cause.effects.push_back(label + base::printable(absl::StrJoin(shown, ", ")) + more);
  };
  add_effect("missing-replica", "tables missing a replica: ");
  add_effect("map-copies", "partition maps missing a copy: ");
}

Cause host_down(const std::string& name, const HostSummary& host, const std::vector<const Problem*>& problems) {
  const auto text = "host " + name + " is down: no answer from " + absl::StrJoin(host.processes, ", ");
  Cause cause{{"host-down", "", "", base::printable(text),
               "start the host and its services, or repair its network; if it is permanently lost, replace it as "
               "described in cantle-install(7)",
               name}};
  add_effects(cause, problems);
  return cause;
}

// A server that is marked dead has no problem of its own, so it is added here.
Cause& server_down(std::vector<Cause>& causes, const Problem& absence) {
  for (auto& cause : causes)
    if (cause.problem.kind == absence.kind && cause.problem.server == absence.server) return cause;
  return causes.emplace_back(Cause{absence});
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
        has_replied(o.partds, id) || has_replied(o.mdservers, id) || o.stale.contains(id), node.dead());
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
  const auto host_of = [&](const model::ServerId& id) { return all.size() > 1 ? o.server_hosts.of(id) : ""; };
  const auto is_absent = [&](const model::ServerId& id) { return o.absent.contains(id); };
  std::map<std::string, const TableSummary*> tables;
  for (const auto& t : o.tables) tables[t.entry.name] = &t;
  std::map<std::string, std::vector<Cause>> groups;
  std::map<std::string, std::vector<const Problem*>> effects;
  std::map<model::ServerId, std::vector<const Problem*>> server_effects;
  for (const auto& problem : o.problems) {
    const auto* table = tables.contains(problem.table) ? tables.at(problem.table) : nullptr;
    const auto servers = table != nullptr ? responsible_servers(o, problem, *table) : std::set<model::ServerId>();
    std::set<std::string> names;
    for (const auto& id : servers) names.insert(host_of(id));
    if (all.size() > 1 && !problem.host.empty()) names = {problem.host};
    if (!names.empty() && kEffects.contains(problem.kind) && std::ranges::all_of(names, is_down)) {
      for (const auto& name : names) effects[name].push_back(&problem);
    } else if (table != nullptr && !servers.empty() && std::ranges::all_of(servers, is_absent) &&
               !needs_recovery(problem, *table)) {
      for (const auto& name : names)
        if (is_down(name)) effects[name].push_back(&problem);
      for (const auto& id : servers)
        if (!is_down(host_of(id))) server_effects[id].push_back(&problem);
    } else {
      groups[names.size() == 1 ? *names.begin() : ""].push_back({problem});
    }
  }
  for (const auto& [id, problems] : server_effects)
    add_effects(server_down(groups[host_of(id)], o.absent.at(id)), problems);
  for (const auto& [name, problems] : effects)
    groups[name].insert(groups[name].begin(), host_down(name, all.at(name), problems));
  return groups;
}

}  // namespace cantle::zkctl
