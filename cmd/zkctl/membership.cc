#include "cmd/zkctl/membership.h"

#include <algorithm>
#include <cstdio>
#include <set>

#include "cmd/zkctl/group.h"
#include "cmd/zkctl/hosts/liveness.h"
#include "lib/client/replica_choice.h"
#include "lib/common/base/integer.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/cluster/sizes.h"
#include "lib/control/route/recent_faults.h"

namespace cantle::zkctl {
namespace {

using base::Code;
using base::fail;
using client::Rebalancer;
using model::ServerId;

constexpr size_t kRackNameMax = 255;

base::Result<route::Server> partition_server(Rebalancer& cluster, const std::string& id) {
  TRY_ASSIGN(const auto servers, cluster.servers());
  for (const auto& s : servers)
    if (s.id.name == id) return s;
  return fail(Code::not_found, "no partition server is named " + base::printable(id) + "; see zkctl node list");
}

base::Result<route::Sizes> measure_sizes(Tool& tool) {
  TRY_ASSIGN(auto* servers, tool.servers());
  return client::read_sizes(tool.loop(), *servers, tool.identity());
}

base::Result<uint32_t> positive_number(const std::string& what, const std::string& text, uint32_t most) {
  if (const auto n = base::parse_integer<uint32_t>(text).value_or(0); n >= 1 && n <= most) return n;
  return fail(Code::usage,
              what + " must be a number from 1 to " + std::to_string(most) + ", not '" + base::printable(text) + "'");
}

int print_state(Tool& tool, const std::string& id, const char* state) {
  daemon::print_object(tool.format(), {{"server", id}, {"state", state}});
  return daemon::kExitDone;
}

// Moves all replicas off one server, and optionally forgets the server.
class Evacuation {
 public:
  Evacuation(Tool& tool, Rebalancer& cluster, const NodeDrainFlags& flags)
      : tool_(tool), cluster_(cluster), flags_(flags), id_{flags.id} {}

  base::Result<int> run(bool remove) {
    TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags_.timeout));
    const auto deadline = tool_.loop().refresh_now() + timeout;
    TRY(await_liveness(tool_, {id_}, timeout));
    TRY_ASSIGN(const auto server, partition_server(cluster_, flags_.id));
    TRY_ASSIGN(const auto counts, check(server));
    if (flags_.dry_run) {
      daemon::Printer out(tool_.format(), {"table", "replicas"});
      for (const auto& [table, count] : counts) out.row({table, count});
      return counts.empty() ? daemon::kExitDone : daemon::kExitFindings;
    }
    TRY_ASSIGN(sizes_, measure_sizes(tool_));
    const bool lost = !server.live && !counts.empty();
    if (lost) TRY(check_survivors(tool_, id_, "", "--accept-loss to zkctl recover"));
    TRY(cluster_.edit_server(id_, [&](coord::NodeInfo& info) {
      info.drain = true;
      info.dead |= lost;
    }));
    const auto left = advance({});
    if (!left) return fail(left.error());
    if (flags_.no_wait) return print_state(tool_, flags_.id, left->empty() ? "drained" : "draining");
    TRY(cluster_.wait_until([&] { return advance(kFaultRedirectsAfter); }, deadline, flags_.progress)
            .transform_error([&](base::Error e) {
              if (remove && e.code == Code::cancelled) e.text += "; run this command again to finish the removal";
              return e;
            }));
    if (remove) TRY(forget());
    return print_state(tool_, flags_.id, remove ? "removed" : "drained");
  }

 private:
  static constexpr base::Duration kFaultRedirectsAfter = std::chrono::seconds(10);

  // Plans as if the server were already marked. Returns its replica count per table.
  base::Result<std::map<std::string, size_t>> check(const route::Server& server) {
    TRY_ASSIGN(const auto before, cluster_.servers());
    auto after = before;
    for (auto& s : after) {
      if (s.id != id_) continue;
      s.drain = true;
      s.dead |= !s.live;
    }
    std::map<std::string, size_t> counts;
    TRY_ASSIGN(const auto maps, cluster_.maps());
    for (const auto& map : maps) {
      const auto count = route::partitions_on(*map, id_);
      if (count == 0) continue;
      counts[map->name] = count;
      if (route::primary_of(*map, maps) == nullptr) {  // a secondary goes where its primary does
        TRY_ASSIGN(const auto next, route::plan_table(*map, after, {.repair_only = true}));
        for (const auto& load : next.servers)
          if (load.server.id == id_ && load.planned_replicas > 0)
            return fail(Code::conflict, "cannot move the replicas off " + id_.name + ": " + next.blocked +
                                            (server.live ? "" : "; if they are lost, run zkctl recover"));
      }
      if (flags_.force) continue;
      if (!server.live && !server.dead)
        return fail(daemon::unsafe(
            id_.name + " is down and would be marked dead, losing any push writes that only it has", "--force"));
      if (route::Topology(after, map->replicas).rack_limit() > route::Topology(before, map->replicas).rack_limit())
        return fail(daemon::unsafe("without " + id_.name + ", replicas of table " + map->name + " must share a rack",
                                   "--force"));
    }
    return counts;
  }

  // Commits whatever goals are missing, since splits and failures can add work, and returns what is left.
  base::Result<std::string> advance(base::Duration settle) {
    TRY_ASSIGN(const auto server, partition_server(cluster_, flags_.id));
    if (!server.drain) return fail(Code::conflict, id_.name + " was undrained while its replicas were moving");
    TRY_ASSIGN(const auto current, cluster_.servers());
    const auto servers = faults_.mask(current, tool_.loop().refresh_now(), settle);
    TRY_ASSIGN(const auto maps, cluster_.maps());
    size_t left = 0;
    std::string obstacle;
    route::ClusterLoad load(maps, sizes_);
    for (const auto& map : maps) {
      const auto count = route::partitions_on(*map, id_);
      if (count == 0) continue;
      left += count;
      if (route::primary_of(*map, maps) != nullptr) continue;  // it follows its group
      TRY_ASSIGN(const auto next,
                 route::plan_table(*map, servers, {.repair_only = true, .background = load.background(map->table)}));
      if (const auto down = client::countdown(*map, servers).down; !down.empty()) obstacle = "down: " + down;
      if (!next.blocked.empty()) obstacle = next.blocked;
      if (next.goals.goals.empty()) continue;
      warn_of_unfit(current);
      load.replace(map->table, route::planned_load(next));
      if (const auto done = cluster_.commit(map->name, {next.goals}); !done) {
        if (done.error().code != Code::conflict || flags_.no_wait) return fail(done.error());
        obstacle = done.error().text;
      }
    }
    if (left > 0)
      return id_.name + ": " + std::to_string(left) + " replicas left" +
             (obstacle.empty() ? "" : " (" + obstacle + ")");
    if (!server.live || server.dead) return "";
    // An old push replica may hold the only copy of a write until the server has verified and dropped it.
    TRY_ASSIGN(const auto status, tool_.status_of(id_, "", std::chrono::seconds(5)));
    for (const auto& table : status.tables)
      if (std::any_of(maps.begin(), maps.end(), [&](const auto& map) { return map->table == table.uuid; }))
        left += table.partitions.size();
    return left == 0 ? "" : id_.name + ": " + std::to_string(left) + " old copies left to verify and delete";
  }

  void warn_of_unfit(const std::vector<route::Server>& servers) {
    for (const auto& s : servers)
      if (s.member() && s.unfit() && warned_.insert(s.id).second)
        std::fprintf(stderr, "warning: avoiding %s, which %s; when it has recovered, rebalance with routegen apply\n",
                     s.id.name.c_str(), std::string(s.verdict.fault()).c_str());
  }

  base::Status forget() {
    TRY(cluster_.edit_server(id_, [](coord::NodeInfo& info) {
      info.dead = true;
      info.timed_out = false;
    }));
    TRY_ASSIGN(const auto maps, cluster_.maps());
    for (const auto& map : maps)
      if (ended_waits_for(*map, id_)) TRY(cluster_.commit(map->name, {model::ops::RemoveDead{id_}}));
    return tool_.session().settled_remove(tool_.at().info(id_), coord::kAnyVersion);
  }

  Tool& tool_;
  Rebalancer& cluster_;
  const NodeDrainFlags& flags_;
  const ServerId id_;
  route::Sizes sizes_;
  route::RecentFaults faults_;
  std::set<model::ServerId> warned_;
};

}  // namespace

base::Result<int> node_drain(Tool& tool, const NodeDrainFlags& flags) {
  TRY_ASSIGN(const auto cluster, tool.open<Rebalancer>());
  return Evacuation(tool, *cluster, flags).run(false);
}

base::Result<int> node_remove(Tool& tool, const NodeDrainFlags& flags) {
  TRY_ASSIGN(const auto cluster, tool.open<Rebalancer>());
  return Evacuation(tool, *cluster, flags).run(true);
}

base::Result<int> node_undrain(Tool& tool, const NodeFlags& flags) {
  TRY_ASSIGN(const auto cluster, tool.open<Rebalancer>());
  TRY_ASSIGN(const auto server, partition_server(*cluster, flags.id));
  if (server.dead && !server.live)
    return fail(Code::conflict, flags.id + " is marked dead and is down; start it first");
  TRY(cluster->edit_server(
      server.id, [](coord::NodeInfo& info) { info.drain = info.reserve = info.dead = info.timed_out = false; }));
  if (server.drain && !server.dead) {
    TRY_ASSIGN(const auto maps, cluster->maps());
    for (const auto& map : maps)
      if (const auto goals = route::keep_on(*map, server.id); !goals.goals.empty())
        TRY(cluster->commit(map->name, {goals}));
  }
  return print_state(tool, flags.id, server.live ? "live" : "down");
}

base::Result<int> node_reserve(Tool& tool, const NodeFlags& flags) {
  TRY_ASSIGN(const auto cluster, tool.open<Rebalancer>());
  TRY_ASSIGN(const auto server, partition_server(*cluster, flags.id));
  if (!server.live) return fail(Code::conflict, flags.id + " is down; start it first");
  TRY_ASSIGN(const auto maps, cluster->maps());
  for (const auto& map : maps)
    if (route::partitions_on(*map, server.id) > 0)
      return fail(Code::conflict, "a reserve must be empty, and " + flags.id + " holds replicas of table " + map->name +
                                      "; run zkctl node drain " + flags.id + " first");
  TRY(cluster->edit_server(server.id, [](coord::NodeInfo& info) {
    info.reserve = true;
    info.drain = info.dead = info.timed_out = false;
  }));
  return print_state(tool, flags.id, "reserve");
}

base::Result<int> node_set(Tool& tool, const NodeSetFlags& flags) {
  if (flags.value.empty() != flags.fallback) return fail(Code::usage, "give either a value or --default");
  const bool is_weight = flags.property == "weight";
  uint32_t weight = 0;
  if (is_weight && !flags.fallback) {
    TRY_ASSIGN(weight, positive_number("weight", flags.value, route::kWeightMax));
  } else if (flags.value.size() > kRackNameMax || base::printable(flags.value) != flags.value) {
    return fail(Code::usage,
                "a rack name must be printable text of at most " + std::to_string(kRackNameMax) + " bytes");
  }
  TRY_ASSIGN(const auto cluster, tool.open<Rebalancer>());
  TRY(partition_server(*cluster, flags.id));
  TRY(cluster->edit_server({flags.id}, [&](coord::NodeInfo& info) {
    (is_weight ? info.weight_set : info.rack_set) = !flags.fallback;
    if (flags.fallback) return;
    if (is_weight)
      info.weight = weight;
    else
      info.rack = flags.value;
  }));
  TRY_ASSIGN(const auto server, partition_server(*cluster, flags.id));
  if (!is_weight && !flags.fallback && server.rack != flags.value)
    std::fprintf(stderr, "zkctl: warning: %s stays in rack %s with its host; set the host's other servers too\n",
                 flags.id.c_str(), base::printable(server.rack).c_str());
  daemon::print_object(tool.format(), {{"server", flags.id}, {"rack", server.rack}, {"weight", server.weight}});
  return daemon::kExitDone;
}

base::Result<int> table_change(Tool& tool, const TableSetFlags& flags) {
  if (flags.option != "replicas") {
    if (flags.no_wait || flags.progress) return fail(Code::usage, "--no-wait and --progress apply only to replicas");
    return table_set(tool, flags);
  }
  if (flags.fallback) return fail(Code::usage, "replicas needs a number, not --default");
  TRY_ASSIGN(const auto replicas, positive_number("replicas", flags.value, model::kReplicasMax));
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout.empty() ? "24h" : flags.timeout));
  TRY_ASSIGN(const auto cluster, tool.open<Rebalancer>());
  TRY_ASSIGN(const auto groups, tool.open<client::Groups>());
  TRY_ASSIGN(const auto map, groups->primary(flags.name));
  TRY(groups->check_replicas(*map, replicas));
  auto txnseq = map->txnseq;
  if (replicas != map->replicas) {
    TRY_ASSIGN(auto servers, cluster->servers());
    TRY_ASSIGN(const auto sizes, measure_sizes(tool));
    TRY_ASSIGN(const auto load, cluster->load(sizes));
    TRY_ASSIGN(const auto next, route::plan_table(*map, std::move(servers),
                                                  {.replicas = replicas, .background = load.background(map->table)}));
    TRY_ASSIGN(txnseq, cluster->commit(map->name, {next.goals}));
  } else if (replicas < client::kReplicasDefault) {
    TRY(client::write_replica_choice(tool.session(), tool.at(), map->name, client::ReplicaChoice::chosen));
  }
  if (!flags.no_wait)
    TRY(cluster->wait_until([&] { return cluster->remaining(flags.name); }, tool.loop().refresh_now() + timeout,
                            flags.progress));
  daemon::print_object(
      tool.format(),
      {{"table", flags.name}, {"option", flags.option}, {"value", flags.value}, {"txnseq", txnseq.value}});
  return daemon::kExitDone;
}

}  // namespace cantle::zkctl
