#include "cmd/zkctl/hosts/tolerance.h"

#include <absl/strings/str_join.h>

#include <algorithm>

#include "lib/common/base/printable.h"
#include "lib/control/proto/push/push_plan.h"

namespace cantle::zkctl {
namespace {

struct Dependency {
  std::string name, table;
  std::string placement_fix;  // if its members are healthy, but on too few hosts
  route::HostQuorum quorum;
};

// Lists the quorums that writes and map changes need, and decides which of their members count.
class Dependencies {
 public:
  // Broken links to the `stopping` hosts do not matter.
  Dependencies(const Overview& o, std::set<std::string> stopping) : o_(o), stopping_(std::move(stopping)) {
    for (const auto& [id, status] : o.partds)
      if (status)
        for (const auto& table : status->tables)
          for (const auto& replica : table.partitions) replicas_[replica.assignment] = &replica;
  }

  std::vector<Dependency> list() const {
    std::vector<Dependency> all;
    if (!o_.ensemble.servers.empty())
      all.push_back({"the ZooKeeper ensemble", "", "run each ZooKeeper server on a different host", ensemble_quorum()});
    for (const auto& t : o_.tables)
      if (!t.entry.config || !t.entry.config->dropped) add_table(t, all);
    return all;
  }

  // Even a cluster without tables needs one server of each role.
  Dependency any_server(bool partd) const {
    Dependency any{partd ? "the partition servers" : "the metadata servers", "", "", {.needed = 1}};
    for (const auto& [id, node] : o_.nodes)
      if (is_partd(node) == partd) any.quorum.members.push_back({{o_.server_hosts.of(id)}, server_problem(id)});
    auto healthy = any.quorum;
    for (auto& member : healthy.members) member.problem.clear();
    any.quorum.designed = route::tolerated_failures(healthy);
    return any;
  }

  // The replicas of a partition on a stopping host. None if one is absent or new, because it would dominate their lag.
  std::map<model::ServerId, const model::StatusPartition*> settled_replicas(const model::Partition& p) const {
    std::map<model::ServerId, const model::StatusPartition*> found;
    bool affected = false;
    for (const auto& a : p.assignments) {
      if (!model::answers_reads(a.state) || !replica_problem(p, a.server).empty()) return {};
      found[a.server] = replica_on(p, a.server);
      affected = affected || stopping_.contains(o_.server_hosts.of(a.server));
    }
    if (!affected) found.clear();
    return found;
  }

 private:
  std::string link_problem(const std::string& process) const {
    for (const auto& link : o_.blocked_links)
      if (link.to_process == process && !stopping_.contains(link.from_host)) return link.text;
    return "";
  }

  route::HostQuorum ensemble_quorum() const {
    auto quorum = hosts::ensemble_quorum(o_.ensemble);
    auto member = quorum.members.begin();
    for (const auto& server : o_.ensemble.servers) {
      if (server.mode == "observer") continue;
      if (member->problem.empty()) member->problem = link_problem(server.name());
      ++member;
    }
    return quorum;
  }

  void add_table(const TableSummary& t, std::vector<Dependency>& all) const {
    const auto& name = t.entry.name;
    if (t.entry.config)
      all.push_back(
          {"the partition map of table " + name, name,
           "put its copies on different hosts with zkctl md join and zkctl md leave",
           o_.server_hosts.map_quorum(*t.entry.config, [&](const auto& id) { return map_problem(id, name); })});
    if (!t.map) {
      const size_t designed = t.entry.config ? o_.server_hosts.designed_failures(t.entry.config->replicas) : 0;
      return all.push_back({"table " + name, name, "", {{{{}, "its partition map cannot be read"}}, 1, designed}});
    }
    const auto fix = "put its replicas on different hosts with routegen apply --table " + name;
    size_t i = 0;
    for (const auto& p : t.map->partitions) {
      const auto& reach = t.reach.at(i++);
      for (auto& quorum : reach.quorum ? std::vector{voter_quorum(t, p, reach)} : push_quorums(*t.map, p))
        all.push_back({"region " + to_string(p.region) + " of table " + name, name, fix, std::move(quorum)});
    }
  }

  route::HostQuorum voter_quorum(const TableSummary& t, const model::Partition& p, const Reach& reach) const {
    const auto* leader = replica_on(p, reach.leader);
    const auto check = [&](const model::ServerId& id) -> std::string {
      if (auto problem = replica_problem(p, id); !problem.empty()) return problem;
      if (leader == nullptr || !leader->quorum) return "it has no leader";
      if (id == reach.leader) return "";
      const auto* replica = replica_on(p, id);
      const auto joined = [&](const auto& follower) { return follower.server == id && follower.state == "joined"; };
      const bool votes = replica != nullptr && replica->role == "follower";
      return votes && std::ranges::any_of(leader->quorum->replicas, joined) ? "" : id.name + " is catching up";
    };
    const auto voters = t.voters.contains(p.id) ? t.voters.at(p.id) : model::settled_servers(p);
    return o_.server_hosts.partition_quorum(voters, t.map->replicas, check);
  }

  // During a split or a change of the replica count, a write needs a majority in several groups.
  std::vector<route::HostQuorum> push_quorums(const model::Metadata& map, const model::Partition& p) const {
    const auto side = p.split ? proto::push::Side::both : proto::push::Side::whole;
    const auto plan = proto::push::make_plan(map, p.assignments.front().server, {{&p, side}});
    std::vector<route::HostQuorum> quorums;
    for (const auto& group : plan->groups) {
      quorums.push_back({{}, model::majority(group.size()), o_.server_hosts.designed_failures(map.replicas)});
      for (const auto& slot : group) {
        auto& member = quorums.back().members.emplace_back();
        if (!slot.counts) member.problem = "a lost replica is being replaced";
        for (size_t i = 0; i < plan->targets.size(); ++i) {
          if ((slot.needs >> i & 1) == 0) continue;
          member.hosts.insert(o_.server_hosts.of(plan->targets[i].server));
          if (member.problem.empty()) member.problem = replica_problem(p, plan->targets[i].server);
        }
      }
    }
    return quorums;
  }

  const model::StatusPartition* replica_on(const model::Partition& p, const model::ServerId& id) const {
    const auto* assignment = model::find_assignment(p, id);
    return assignment != nullptr && replicas_.contains(assignment->id) ? replicas_.at(assignment->id) : nullptr;
  }

  std::string replica_problem(const model::Partition& p, const model::ServerId& id) const {
    if (auto problem = server_problem(id); !problem.empty()) return problem;
    if (!o_.partds.contains(id)) return id.name + " is not a partition server";
    // Leaving out one end of each broken link leaves replicas that all reach each other.
    for (const auto& other : p.assignments)
      if (other.server < id && has_broken_link(id, other.server)) return id.name + " cannot reach " + other.server.name;
    // A new replica acknowledges writes while it is being filled.
    if (const auto* a = model::find_assignment(p, id); a == nullptr || !model::answers_reads(a->state)) return "";
    const auto* replica = replica_on(p, id);
    if (replica == nullptr || replica->state != "serving") return id.name + " is catching up";
    return replica->quorum && !replica->quorum->whole ? id.name + " has a damaged log" : "";
  }

  bool has_broken_link(const model::ServerId& id, const model::ServerId& peer) const {
    if (!o_.partds.contains(peer) || !server_problem(peer).empty() || stopping_.contains(o_.server_hosts.of(peer)))
      return false;
    return std::ranges::count(o_.partds.at(id)->unreachable, peer) +
               std::ranges::count(o_.partds.at(peer)->unreachable, id) >
           0;
  }

  std::string map_problem(const model::ServerId& id, const std::string& table) const {
    if (auto problem = server_problem(id); !problem.empty()) return problem;
    const auto current = [&](const auto& t) { return t.name == table && t.current && !t.regressed; };
    const bool stored = o_.mdservers.contains(id) && std::ranges::any_of(o_.mdservers.at(id)->tables, current);
    return stored ? link_problem(id.name) : id.name + " is catching up";
  }

  std::string server_problem(const model::ServerId& id) const {
    const auto silent = " does not answer", disconnected = " cannot reach the coordination service";
    if (const auto md = o_.mdservers.find(id); md != o_.mdservers.end())
      return !md->second ? id.name + silent : md->second->coord_connected ? "" : id.name + disconnected;
    if (!o_.partds.contains(id)) return id.name + " is down";
    const auto& status = o_.partds.at(id);
    if (!status) return id.name + silent;
    if (status->coord != "connected") return id.name + disconnected;
    if (!status->verdict.keeps_up()) return id.name + " " + std::string(status->verdict.fault());
    if (!status->read_only.empty()) return id.name + " is read-only";
    return status->ready ? "" : id.name + " is catching up";
  }

  const Overview& o_;
  std::set<std::string> stopping_;
  std::map<model::AssignmentId, const model::StatusPartition*> replicas_;
};

std::string member_problems(const route::HostQuorum& quorum) {
  std::set<std::string> problems;
  for (const auto& member : quorum.members)
    if (!member.problem.empty()) problems.insert(member.problem);
  return absl::StrJoin(problems, ", ");
}

std::string weakness(const route::HostQuorum& quorum) {
  if (auto problems = member_problems(quorum); !problems.empty()) return problems;
  std::set<std::string> names;
  for (const auto& member : quorum.members) names.insert(member.hosts.begin(), member.hosts.end());
  return names.empty() ? "there are none" : "placed only on " + absl::StrJoin(names, ", ");
}

std::string failures_text(size_t tolerated, size_t designed) {
  return "tolerates " + std::to_string(tolerated) + (tolerated == 1 ? " host failure" : " host failures") +
         " (designed for " + std::to_string(designed) + ")";
}

// One problem for each table, unless the table or the hosts of all its failed members already have one.
void report_shortfalls(Overview& o, const std::vector<Dependency>& all) {
  std::set<std::string> tables, troubled;
  for (const auto& problem : o.problems) {
    if (!problem.table.empty()) tables.insert(problem.table);
    if (!problem.host.empty() && problem.kind != "certificate") troubled.insert(problem.host);
  }
  for (const auto& [name, table, placement_fix, quorum] : all) {
    auto repaired = quorum;
    for (auto& member : repaired.members)
      if (std::ranges::any_of(member.hosts, [&](const auto& host) { return troubled.contains(host); }))
        member.problem.clear();
    if (route::tolerated_failures(repaired) >= quorum.designed || !tables.insert(table).second) continue;
    const auto text = name + " " + failures_text(route::tolerated_failures(quorum), quorum.designed);
    o.problems.push_back(
        {"host-tolerance", "", table, base::printable(text + ": " + weakness(repaired)),
         member_problems(repaired).empty() ? placement_fix : "wait; zkctl explain " + table + " shows the progress"});
  }
}

void find_rack_tolerance(Overview& o, const std::vector<Dependency>& all) {
  std::map<std::string, std::set<std::string>> racks;
  std::set<std::string> host_names;
  for (const auto& [id, node] : o.nodes) {
    const auto rack = o.server_hosts.rack_of(id), host = o.server_hosts.of(id);
    if (rack.empty() || node.dead()) continue;
    racks[rack].merge(o.server_hosts.names_of(host));
    host_names.insert(host);
  }
  if (racks.size() < 2 || host_names.size() < 2) return;
  for (const auto& rack : racks) {
    const auto lost =
        std::ranges::find_if(all, [&](const Dependency& d) { return !route::survives_loss(d.quorum, rack.second); });
    o.tolerance.racks[rack.first] = lost == all.end() ? "" : lost->name + " (" + weakness(lost->quorum) + ")";
  }
}

}  // namespace

std::string rack_tolerance_text(const Tolerance& tolerance) {
  for (const auto& [rack, obstacle] : tolerance.racks)
    if (!obstacle.empty())
      return base::printable("does not tolerate the loss of rack " + rack + ", which would stop " + obstacle);
  return "tolerates the loss of any one rack";
}

void find_tolerance(Overview& o) {
  const Dependencies dependencies(o, {});
  auto all = dependencies.list();
  report_shortfalls(o, all);
  for (const bool partd : {true, false}) all.push_back(dependencies.any_server(partd));
  o.tolerance = {SIZE_MAX, SIZE_MAX};
  for (const auto& dependency : all) {
    o.tolerance.designed = std::min(o.tolerance.designed, dependency.quorum.designed);
    const size_t tolerated = route::tolerated_failures(dependency.quorum);
    if (tolerated >= o.tolerance.tolerated) continue;
    o.tolerance.tolerated = tolerated;
    o.tolerance.limit = base::printable(dependency.name + ": " + weakness(dependency.quorum));
  }
  find_rack_tolerance(o, all);
  // No quorum is short, but too few servers are left: the others are marked dead, which is not a problem in itself.
  if (o.problems.empty() && o.tolerance.tolerated < o.tolerance.designed)
    o.problems.push_back({"host-tolerance", "", "", "the cluster " + tolerance_text(o.tolerance),
                          "replace the dead servers, then forget them with zkctl node remove"});
}

std::string tolerance_text(const Tolerance& tolerance) {
  const bool explain = tolerance.tolerated < std::max<size_t>(tolerance.designed, 1);
  return failures_text(tolerance.tolerated, tolerance.designed) + (explain ? "; limited by " + tolerance.limit : "");
}

std::string stop_obstacle(const Overview& o, const std::set<std::string>& names) {
  constexpr size_t kObstaclesShown = 3;
  std::vector<std::string> shown;
  size_t count = 0;
  for (const auto& dependency : Dependencies(o, names).list())
    if (!route::survives_loss(dependency.quorum, names) && ++count <= kObstaclesShown)
      shown.push_back(dependency.name + " (" + weakness(dependency.quorum) + ")");
  if (count > shown.size()) shown.push_back("and " + std::to_string(count - shown.size()) + " more");
  return base::printable(absl::StrJoin(shown, "; "));
}

std::string PushBacklog::undelivered(const Overview& o, const std::set<std::string>& names) {
  const Dependencies dependencies(o, names);
  std::string owed;
  for (const auto& t : o.tables) {
    if (!t.map || t.map->replication != model::Replication::push) continue;
    for (const auto& p : t.map->partitions)
      for (const auto& [id, replica] : dependencies.settled_replicas(p)) {
        const uint64_t end = replica->end.lsn.value;
        auto& first_end = first_ends_.try_emplace(replica->assignment, end).first->second;
        first_end = std::min(first_end, end);
        if (replica->lag.value_or(0) > end - first_end)
          owed = id.name + " has not yet sent all its writes to the other replicas of table " + t.entry.name;
      }
  }
  return owed;
}

}  // namespace cantle::zkctl
