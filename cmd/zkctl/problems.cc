#include "cmd/zkctl/problems.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "lib/common/base/printable.h"
#include "lib/control/coord/map_copies.h"

namespace cantle::zkctl {
namespace {

constexpr int64_t kSecondsPerDay = 86400;
constexpr const char* kRecoverAdvice =
    "; if they are permanently lost, run zkctl recover to see what may be lost, then zkctl recover --accept-loss";

std::string count_text(size_t n, const char* what) { return std::to_string(n) + " " + what + (n == 1 ? "" : "s"); }
std::string server_names(const std::set<model::ServerId>& ids) { return join({ids.begin(), ids.end()}, ", "); }

void report(Overview& o, Problem problem) {
  problem.text = base::printable(problem.text);
  problem.fix = base::printable(problem.fix);
  if (!problem.server.empty()) problem.host = o.server_hosts.of({problem.server});
  o.problems.push_back(std::move(problem));
}

// A follower does not know when its last block differs from the leader's; only the leader reports that.
void add_faulted_followers(Overview& o, const model::StatusTable& table) {
  for (const auto& p : table.partitions) {
    if (!p.quorum) continue;
    for (const auto& follower : p.quorum->replicas) {
      const auto same = [&](const DataCondition& c) {
        return c.server == follower.server && c.problem.partition == p.id;
      };
      if (follower.state != "faulted" || std::any_of(o.conditions.begin(), o.conditions.end(), same)) continue;
      o.conditions.push_back(
          {follower.server,
           {"faulted", table.name, p.id, follower.why,
            "stop " + follower.server.name + ", run rm DATA-DIR/generation and start it to rebuild its replicas"}});
    }
  }
}

void find_conditions(Overview& o) {
  for (const auto& [id, node] : o.stale)
    if (const auto& info = o.nodes.at(id).info; info && !info->dead)
      o.conditions.push_back({id, stale_problem(node.marker)});
  for (const auto& [id, status] : o.partds)
    if (status)
      for (const auto& problem : status->problems) o.conditions.push_back({id, problem});
  for (const auto& [id, status] : o.partds)
    if (status)
      for (const auto& table : status->tables) add_faulted_followers(o, table);
  // One line for all replicas of a table that have the same kind of problem on one server.
  std::map<std::tuple<model::ServerId, std::string, std::string>, std::vector<const DataCondition*>> groups;
  for (const auto& c : o.conditions) groups[{c.server, c.problem.table, c.problem.kind}].push_back(&c);
  for (const auto& [key, group] : groups) {
    const auto& [server, p] = *group.front();
    auto line = server.name;
    if (!p.table.empty()) line += ", table " + p.table;
    if (!p.partition.none()) line += ", partition " + to_string(p.partition);
    if (group.size() > 1) line += " and " + std::to_string(group.size() - 1) + " more";
    report(o, {p.kind, server.name, p.table, line + ": " + p.kind + ": " + p.text + "; fix: " + p.fix, p.fix});
    for (auto& t : o.tables) t.unhealthy = t.unhealthy || t.entry.name == p.table;
  }
}

// True if zkctl node dead finds a new server for each of this server's replicas.
bool has_spare_servers(const Overview& o, const model::ServerId& lost) {
  std::vector<model::ServerId> usable;
  for (const auto& [id, node] : o.nodes)
    if (is_partd(node) && node.live() && !node.active->readonly && node.takes_replicas()) usable.push_back(id);
  for (const auto& t : o.tables) {
    if (!t.not_replaced.contains(lost)) continue;
    for (const auto& p : t.map->partitions) {
      const auto holds = [&](const model::ServerId& id) { return model::find_assignment(p, id) != nullptr; };
      if (holds(lost) && std::ranges::all_of(usable, holds)) return false;
    }
  }
  return true;
}

// The one command that restores all the replicas or map copies of a lost server.
std::string replacement_advice(const Overview& o, const NodeEntry& node) {
  const auto& name = node.id.name;
  if (is_partd(node))
    return has_spare_servers(o, node.id) ? "run zkctl node dead " + name
                                         : "start a new server and run zkctl node replace " + name + " NEW";
  const bool has_maps = std::ranges::any_of(o.tables, [&](const TableSummary& t) {
    return t.entry.config && !t.entry.config->dropped && model::is_member(*t.entry.config, node.id);
  });
  return has_maps ? "start a new mdserver and run zkctl recover --lost " + name + " --accept-loss"
                  : "run zkctl node dead " + name;
}

Problem describe_absence(const Overview& o, const NodeEntry& node) {
  const auto& name = node.id.name;
  const auto advice = replacement_advice(o, node), host = o.server_hosts.of(node.id);
  if (!node.info->dead)
    return {"down", name, "", name + " is down", "start " + name + "; if it is permanently lost, " + advice, host};
  Problem dead{"dead", name, "", name + " is down and marked dead", advice, host};
  if (!is_partd(node)) return dead;
  const bool stays = std::ranges::any_of(o.tables, [&](const auto& t) { return t.not_replaced.contains(node.id); });
  dead.fix = stays ? "start " + name + "; if it is permanently lost, " + advice
                   : "wait for the new replicas; zkctl explain TABLE shows the progress";
  return dead;
}

void check_registration(Overview& o, const NodeEntry& node) {
  if (!node.info) return;
  const auto& name = node.id.name;
  if (!node.live()) {
    if (o.stale.contains(node.id) && !node.info->dead) return;
    const auto& absence = o.absent[node.id] = describe_absence(o, node);
    if (!node.info->dead) report(o, absence);
    return;
  }
  if (!node.info->dead) return;
  const auto undrain = "run zkctl node undrain " + name;
  if (node.info->timed_out)
    report(o, {"rejoining", name, "", name + " is back after timing out and receives no new replicas yet",
               "keep it running: routegen watch readmits it after --hold-down; to readmit it now, " + undrain});
  else
    report(o, {"marked-dead", name, "", name + " is marked dead but still registered",
               is_partd(node) ? "to keep it, " + undrain + "; otherwise stop it once its replicas have moved"
                              : "stop it, and add it again under a new ID"});
}

void report_silent(Overview& o, const std::string& name, const base::Error& error) {
  report(o, {"not-answering", name, "", name + " does not answer: " + error.text,
             "check the network between this host and " + name + "; if the process hangs, restart it"});
}

void report_no_coordination(Overview& o, const std::string& name) {
  report(o, {"no-coordination", name, "", name + " cannot reach the coordination service",
             "check ZooKeeper and the network between it and " + name});
}

bool has_push_replica(const model::StatusReply& status) {
  for (const auto& table : status.tables)
    for (const auto& replica : table.partitions)
      if (replica.lag && !replica.quorum) return true;
  return false;
}

void check_partd(Overview& o, const std::string& name, const model::StatusReply& status) {
  // A clock problem makes only push tables read-only, and its own line says so.
  const bool explained = status.verdict.clock != model::ClockState::confirmed;
  if (!status.read_only.empty() && (out_of_space(status) || !explained))
    report(o, {"read-only", name, "", name + " is read-only: " + status.read_only,
               "remove that cause; the server then accepts writes again by itself"});
  if (!status.ready)
    report(o, {"not-ready", name, "", name + " is not ready: it is catching up",
               "wait; zkctl explain " + name + " shows what it is waiting for"});
  if (const auto text = pusher_trouble(status); !text.empty() && has_push_replica(status))
    report(o, {"no-replpush", name, "", text + ": lagging replicas cannot catch up from this server",
               "start replpush on " + name});
  if (status.coord != "connected") report_no_coordination(o, name);
}

void check_mdserver(Overview& o, const std::string& name, const model::MdStatusReply& status) {
  if (!status.coord_connected) report_no_coordination(o, name);
  for (const auto& table : status.tables)
    if (table.regressed)
      report(o, {"map-regressed", name, table.name, name + " refuses to serve table " + table.name + ": " + table.alarm,
                 "follow LOST COORDINATION DATA in cantle-operations(7)"});
}

// A server that is cut off or silent has its own problem, which covers all of its links.
void check_links(Overview& o) {
  const auto connected = [&](const model::ServerId& id) {
    const auto it = o.partds.find(id);
    return it != o.partds.end() && it->second && !has_problem(*it->second, "cut-off");
  };
  std::map<model::ServerId, std::set<model::ServerId>> broken;  // each link under the lower of its two IDs
  for (const auto& [id, status] : o.partds) {
    if (!connected(id)) continue;
    for (const auto& peer : status->unreachable)
      if (connected(peer)) broken[std::min(id, peer)].insert(std::max(id, peer));
  }
  for (const auto& [id, peers] : broken)
    report(o, {"broken-link", id.name, "", id.name + " cannot exchange messages with " + server_names(peers),
               "check the routes, firewalls and certificates between these servers, in both directions"});
}

// `gateway_host` is empty for a server.
void check_expiry(Overview& o, const std::string& name, const std::string& flag, std::optional<int64_t> expiry,
                  const std::string& gateway_host = "") {
  if (!expiry) return;
  const int64_t left = *expiry - static_cast<int64_t>(o.now / 1000);
  if (left >= model::kCertificateWarning.count()) return;
  const auto when = left <= 0 ? "has expired" : "expires within " + count_text(left / kSecondsPerDay + 1, "day");
  report(o, {"certificate", gateway_host.empty() ? name : "", "", name + ": a certificate in " + flag + " " + when,
             "renew it, replace the file and send SIGHUP to the daemons that use it; see cantle-security(7)",
             gateway_host});
}

void check_gateways(Overview& o) {
  std::set<std::string> seen;
  for (const auto& [id, reply] : o.processes) {
    if (!reply) continue;
    for (const auto& gateway : reply->gateways) {
      const auto name = gateway.name + " on " + gateway.host;
      if (!seen.insert(name).second) continue;
      for (const auto& [flag, expiry] : gateway.certificates)
        check_expiry(o, name, flag, expiry, o.server_hosts.of_system(gateway.host));
    }
  }
}

void check_ensemble(Overview& o) {
  for (const auto& server : o.ensemble.servers)
    if (server.mode.empty())
      report(o, {"zookeeper-down", "", "", server.name() + " " + server.error,
                 "start it, or check its log and network; --coord should list exactly the ensemble's servers",
                 o.server_hosts.of_address(server.address.host)});
}

// A server that is only down has its own problem.
void check_role_present(Overview& o, bool partd) {
  for (const auto& [id, node] : o.nodes)
    if (is_partd(node) == partd && (node.live() || (node.info && !node.info->dead))) return;
  const std::string program = partd ? "partd" : "mdserver";
  report(o, {"no-servers", "", "", "the cluster has no " + program, "start " + program + "; see cantle-install(7)"});
}

void check_access(Overview& o) {
  std::map<std::string, std::set<model::ServerId>> by_policy;
  for (const auto& [id, access] : o.access) {
    if (!access) continue;
    by_policy[access->policy].insert(id);
    check_expiry(o, id.name, "--tls-cert", access->certificate_expiry);
    check_expiry(o, id.name, "--tls-ca", access->ca_expiry);
  }
  if (by_policy.size() < 2) return;
  std::string groups;
  for (const auto& [policy, servers] : by_policy)
    groups += (groups.empty() ? "" : "; ") + (policy.empty() ? "no roles" : policy) + " on " + server_names(servers);
  report(o, {"roles-differ", "", "", "the servers have different roles files: " + groups,
             "copy one roles file to every server and send SIGHUP; restart a server that has no --roles-file with it"});
}

std::string majority_fix(const TableSummary& t) {
  if (t.majority_needs.empty())
    return "fix the problems of its servers; zkctl explain " + t.entry.name + " shows what each partition lacks";
  return "start " + server_names(t.majority_needs) + kRecoverAdvice;
}

std::string replica_fix(const Overview& o, const TableSummary& t) {
  if (std::any_of(t.reach.begin(), t.reach.end(), [](const auto& reach) { return reach.unplaced > 0; }))
    return "start more servers, then run zkctl recover --accept-loss to place the missing replicas on them";
  if (!t.cut_off.empty()) return "repair the network between " + server_names(t.cut_off) + " and the other servers";
  if (t.not_replaced.empty()) return "wait for the new replicas; zkctl explain " + t.entry.name + " shows the progress";
  if (t.not_replaced.size() == 1 && o.absent.contains(*t.not_replaced.begin()))
    return o.absent.at(*t.not_replaced.begin()).fix;
  return "start " + server_names(t.not_replaced) + "; to replace a lost server, run zkctl node replace " +
         (t.not_replaced.size() == 1 ? t.not_replaced.begin()->name : "OLD") + " NEW";
}

void check_partitions(Overview& o, const TableSummary& t) {
  const auto add = [&](const char* kind, size_t partitions, const std::string& text, const std::string& fix) {
    if (partitions == 0) return;
    const auto& name = t.entry.name;
    report(o, {kind, "", name, "table " + name + ": " + count_text(partitions, "partition") + text, fix});
  };
  std::string why;
  for (const auto& w : t.why) why += (why.empty() ? ": " : ", ") + w;
  add("unavailable", t.unavailable, " unavailable at every level" + why, majority_fix(t));
  add("no-majority", t.short_of_majority - t.unavailable - t.without_leader, " without a majority of replicas" + why,
      majority_fix(t));
  why.clear();
  // The first reason is that it has no leader.
  for (size_t i = 1; i < t.why_no_leader.size(); ++i) why += (i == 1 ? ": " : ", ") + t.why_no_leader[i];
  add("no-leader", t.without_leader, " without a leader" + why,
      "wait for the election; if it does not end, check the coordination service and run zkctl explain " +
          t.entry.name);
  add("missing-replica", t.short_of_replica, " missing a replica",
      t.majority_needs.empty() ? replica_fix(o, t) : majority_fix(t));
}

void check_leader_racks(Overview& o, const TableSummary& t) {
  const auto racks = t.map ? model::leader_racks(*t.map) : std::vector<std::string>{};
  if (racks.empty()) return;
  const auto in_rack = [&](const model::ServerId& id) {
    const auto it = o.nodes.find(id);
    return it != o.nodes.end() && it->second.info && std::ranges::count(racks, it->second.info->rack) != 0;
  };
  size_t outside = 0, i = 0;
  bool unplaced = false;
  for (const auto& p : t.map->partitions) {
    const auto& leader = t.reach.at(i++).leader;
    if (leader.name.empty() || in_rack(leader)) continue;
    outside++;
    unplaced = unplaced || std::ranges::none_of(p.assignments, in_rack, &model::Assignment::server);
  }
  if (outside == 0) return;
  const auto& name = t.entry.name;
  std::string fix = "fix any problem of the servers in those racks; leadership then returns by itself";
  if (std::none_of(o.nodes.begin(), o.nodes.end(), [&](const auto& node) { return in_rack(node.first); }))
    fix = "no server is in those racks; add one, or run zkctl table set " + name + " leader_racks RACKS";
  else if (unplaced)
    fix = "run routegen apply --table " + name + " to place replicas in those racks";
  report(o, {"leader-racks", "", name,
             "table " + name + ": " + count_text(outside, "partition") + " led from outside its leader racks (" +
                 t.map->options.at(model::kLeaderRacksOption) + ")",
             fix});
}

void check_map(Overview& o, const TableSummary& t) {
  const auto& name = t.entry.name;
  const auto& config = *t.entry.config;
  const auto add = [&](const char* kind, const std::string& text, const std::string& fix) {
    report(o, {kind, "", name, "table " + name + ": " + text, fix});
  };
  std::set<model::ServerId> absent, absent_members, running;
  for (const auto& [id, node] : o.nodes)
    if (!is_partd(node)) (node.live() ? running : absent).insert(id);
  for (const auto& id : config.metadata_servers)
    if (const auto it = o.nodes.find(id); it == o.nodes.end() || !it->second.live()) absent_members.insert(id);
  absent.insert(absent_members.begin(), absent_members.end());
  const size_t live = live_metadata_servers(config, o.nodes);
  const bool has_majority = live >= model::majority(config);
  const auto start = "start " + server_names(absent_members);
  if (!t.map)
    add("no-map", "cannot fetch the partition map: " + t.error,
        has_majority ? "fix the problems of its metadata servers; zkctl md list shows their state"
        : live > 0   ? start + kRecoverAdvice
                     : start + "; if they are permanently lost, see LOST TABLE OR CLUSTER in cantle-operations(7)");
  if (!has_majority)
    return add("map-no-majority", "fewer than a majority of its metadata servers are up",
               live > 0 ? start + kRecoverAdvice : start);
  if (coord::missing_map_copies(config, absent, running.size()) == 0) return;
  for (const auto& id : config.metadata_servers) running.erase(id);
  const auto add_member = "zkctl md join " + name + " NEW";
  if (absent_members.empty())
    return add("map-copies",
               std::string("its partition map has only ") + (live == 1 ? "one copy" : "two copies") + " left, on " +
                   join(config.metadata_servers),
               running.empty() ? "start another mdserver and run " + add_member
                               : "run zkctl md join " + name + " " + running.begin()->name);
  add("map-copies",
      "its partition map has " + std::to_string(live) + " of " + std::to_string(config.metadata_servers.size()) +
          " copies",
      start + "; to replace a lost mdserver, run zkctl md leave " + name + " " +
          (absent_members.size() == 1 ? absent_members.begin()->name : "OLD") + " and " + add_member);
}

void check_table(Overview& o, const TableSummary& t) {
  if (!t.entry.config) {
    const auto name = t.entry.name.empty() ? t.entry.distribution : t.entry.name;
    return report(o, {"table-config", "", name, "table " + name + ": " + t.entry.damage,
                      "run zkctl fsck, and follow LOST COORDINATION DATA in cantle-operations(7)"});
  }
  if (t.entry.config->dropped) return;
  check_partitions(o, t);
  check_leader_racks(o, t);
  check_map(o, t);
}

}  // namespace

size_t live_metadata_servers(const model::TableConfig& config, const Nodes& nodes) {
  return std::count_if(config.metadata_servers.begin(), config.metadata_servers.end(), [&](const auto& server) {
    const auto it = nodes.find(server);
    return it != nodes.end() && it->second.live();
  });
}

void find_problems(Overview& o) {
  find_conditions(o);
  for (const auto& [id, node] : o.nodes) check_registration(o, node);
  for (const auto& [id, status] : o.partds)
    status ? check_partd(o, id.name, *status) : report_silent(o, id.name, status.error());
  for (const auto& [id, status] : o.mdservers)
    status ? check_mdserver(o, id.name, *status) : report_silent(o, id.name, status.error());
  check_links(o);
  check_access(o);
  check_gateways(o);
  check_ensemble(o);
  for (const bool partd : {true, false}) check_role_present(o, partd);
  if (o.routegen_stopped)
    report(o, {"routegen-stopped", "", "", "routegen watch has stopped: lost servers are not replaced automatically",
               "start routegen watch; if it is no longer wanted, run zkctl set tasks ''"});
  for (const auto& t : o.tables) check_table(o, t);
}

}  // namespace cantle::zkctl
