// status: the cluster at a glance, and what is wrong with it.
#include <absl/strings/str_join.h>

#include <algorithm>

#include "lib/control/model/site_record.h"
#include "cmd/zkctl/fences.h"
#include "cmd/zkctl/hosts/failover_links.h"
#include "cmd/zkctl/hosts/few_replicas.h"
#include "cmd/zkctl/hosts/host_groups.h"
#include "cmd/zkctl/hosts/idle_servers.h"
#include "cmd/zkctl/hosts/tolerance.h"
#include "cmd/zkctl/jobs.h"
#include "cmd/zkctl/overview.h"
#include "cmd/zkctl/page/status_page.h"
#include "cmd/zkctl/poll.h"
#include "cmd/zkctl/problems.h"
#include "cmd/zkctl/recover/redis_keys.h"
#include "cmd/zkctl/space/large_tags.h"
#include "cmd/zkctl/verbs.h"
#include "cmd/zkctl/world.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/duration.h"
#include "lib/common/daemon/json.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/restore_marker.h"

namespace cantle::zkctl {

namespace {

// A planned change leaves a partition without a leader, or a server without the newest map, for a moment.
constexpr int kRechecks = 4;
constexpr base::Duration kRecheckAfter = std::chrono::milliseconds(300);
constexpr const char* kRoutegenTask = "routegen-watch";

void look_at_partitions(Tool& tool, TableSummary& t, const Nodes& nodes, const Partds& partds) {
  for (const auto& p : t.map->partitions) {
    const auto& reach = t.reach.emplace_back(reach_of(tool, *t.map, p, nodes, partds));
    t.short_of_replica += reach.missing > 0;
    for (const auto& a : p.assignments) {
      if (const auto it = partds.find(a.server);
          it != partds.end() && it->second && has_problem(*it->second, "cut-off"))
        t.cut_off.insert(a.server);
      if (const auto it = nodes.find(a.server); it != nodes.end() && it->second.live()) continue;
      if (reach.below_majority()) t.majority_needs.insert(a.server);
      if (std::none_of(p.moves.begin(), p.moves.end(), [&](const auto& m) { return m.from == a.id; }))
        t.not_replaced.insert(a.server);
    }
    if (!reach.below_majority()) continue;
    if (auto& why = reach.lacks_only_leader() ? t.why_no_leader : t.why; why.empty()) why = reach.why;
    t.short_of_majority++;
    t.without_leader += reach.lacks_only_leader();
    t.unavailable += reach.none();
  }
}

// During a move, only the leader record says which replicas vote.
base::Status read_voters(Tool& tool, TableSummary& t) {
  if (t.map->replication != model::Replication::quorum) return base::ok();
  for (const auto& p : t.map->partitions) {
    if (p.moves.empty()) continue;
    const auto node = tool.session().get(tool.at().government(t.entry.distribution, p.region));
    if (!node && node.error().code != base::Code::not_found) return base::fail(node.error());
    if (const auto record = coord::parse_government(node ? node->value : ""))
      for (const auto& voter : record->voters) t.voters[p.id].push_back(voter.server);
  }
  return base::ok();
}

base::Result<hosts::Ensemble> read_ensemble(Tool& tool) {
  const auto config = tool.session().get(hosts::kEnsembleConfigPath);
  if (!config && config.error().code == base::Code::unavailable) return base::fail(config.error());
  return hosts::find_ensemble(tool.flags().coord, config ? config->value : "");
}

// routegen watch records in the value of the tasks directory that it has run.
base::Result<bool> routegen_stopped(Tool& tool) {
  const auto tasks = tool.session().get(tool.at().tasks());
  if (!tasks && tasks.error().code != base::Code::not_found) return base::fail(tasks.error());
  if (!tasks || coord::Lines::parse(tasks->value).get("expected") != kRoutegenTask) return false;
  const auto task = tool.session().exists(tool.at().task(kRoutegenTask));
  if (!task && task.error().code != base::Code::not_found) return base::fail(task.error());
  return !task;
}

base::Status find_skipped_hosts(Tool& tool, Overview& o) {
  if (o.ensemble.servers.empty()) return base::ok();
  const auto record = tool.session().get(tool.at().root() + "/" + deploy::kSiteRecordPath);
  if (!record) return record.error().code == base::Code::not_found ? base::ok() : base::fail(record.error());
  for (const auto& host : split_list(coord::Lines::parse(record->value).get(deploy::kSkippedKey)))
    o.problems.push_back({"host-skipped", "", "",
                          "zkctl deploy skipped host " + base::printable(host) + ", so it may have old roles and files",
                          "run zkctl deploy without --skip as soon as the host is reachable", host});
  return base::ok();
}

void ask_servers(Tool& tool, Overview& o, base::Duration timeout, bool sizes) {
  Poll poll(tool, timeout);
  for (const auto& [id, node] : o.nodes) {
    if (!node.live()) continue;
    if (is_partd(node))
      poll.ask(node, kRpc.status, wire::encode(model::StatusRequest{"", sizes}), o.partds);
    else
      poll.ask(node, kRpc.status, "", o.mdservers);
    poll.ask(node, kRpc.access_status, "", o.access);
    if (is_partd(node)) poll.ask(node, kRpc.processes, "", o.processes);
  }
  poll.wait();
}

struct MapRequests {
  std::vector<TableSummary> tables;
  size_t pending = 0;
};

// Requests the maps of all tables at once; the replies arrive while the loop runs.
base::Result<std::shared_ptr<MapRequests>> request_maps(Tool& tool, const Nodes& nodes, base::Duration timeout) {
  TRY_ASSIGN(auto entries, tool.tables());
  TRY_ASSIGN(auto* md, tool.md());
  auto requests = std::make_shared<MapRequests>();
  requests->tables.resize(entries.size());
  for (size_t i = 0; i < entries.size(); ++i) {
    auto& t = requests->tables[i];
    t.entry = std::move(entries[i]);
    if (!t.entry.config || t.entry.config->dropped) continue;
    if (live_metadata_servers(*t.entry.config, nodes) == 0) {
      t.error = "all its metadata servers are down";
      continue;
    }
    t.error = "timed out";
    ++requests->pending;
    md->get(t.entry.name, {}, timeout, [requests, &t](const base::Result<MapPtr>& map) {
      --requests->pending;
      t.map = map.value_or(nullptr);
      t.error = map ? "" : to_string(map.error());
    });
  }
  return requests;
}

base::Result<Overview> look(Tool& tool, base::Duration timeout, bool sizes) {
  Overview o;
  TRY(tool.coord(true, timeout));
  TRY_ASSIGN(o.format, tool.cluster());
  TRY_ASSIGN(o.nodes, tool.nodes());
  TRY_ASSIGN(auto ensemble, read_ensemble(tool));
  TRY_ASSIGN(const auto requests, request_maps(tool, o.nodes, timeout));
  // A silent host's servers soon lose their registration, but its ZooKeeper server delays every later call.
  const hosts::EnsembleProbe probe(tool.loop(), std::move(ensemble), timeout / 2);
  ask_servers(tool, o, timeout, sizes);
  tool.loop().run_for(timeout, [&] { return requests->pending == 0 && probe.done(); });
  o.ensemble = probe.result();
  // Without any server's answer, healthy tables would be reported as unavailable.
  const auto denied = [](const auto& p) { return !p.second && p.second.error().code == base::Code::denied; };
  if (!o.partds.empty() && std::all_of(o.partds.begin(), o.partds.end(), denied))
    return base::fail(o.partds.begin()->second.error());
  const auto fences = ask_fences(tool, o.nodes, o.partds, timeout);
  // A missing list could hide a fence. A server that is not ready is reported anyway.
  for (const auto& [id, list] : fences)
    if (!list && list.error().code != base::Code::invalid && o.partds.at(id)->ready)
      o.partds.at(id) = base::fail(list.error());
  o.tables = requests->tables;
  std::vector<MapPtr> maps;
  for (auto& t : o.tables) {
    if (!t.map) continue;
    look_at_partitions(tool, t, o.nodes, o.partds);
    TRY(read_voters(tool, t));
    t.fenced = is_fenced(fences, *t.map);
    maps.push_back(t.map);
  }
  if (auto operations = operations_in(tool, maps)) o.operations = std::move(*operations);
  TRY_ASSIGN(o.stale, stale_nodes(tool, o.nodes));
  TRY_ASSIGN(o.routegen_stopped, routegen_stopped(tool));
  TRY_ASSIGN(o.jobs, read_jobs(tool));
  o.now = tool.loop().wall_ms();
  locate_servers(o);
  find_problems(o);
  TRY(find_few_replicas(tool, o));
  find_recovery_problems(o);
  find_blocked_links(tool, o, timeout);
  find_tolerance(o);
  TRY(find_skipped_hosts(tool, o));
  return o;
}

// Reports a partition's trouble at once if a server explains it, and otherwise only if it lasts.
base::Result<Overview> look_until_steady(Tool& tool, base::Duration timeout, bool sizes) {
  const auto may_pass = [](const Problem& p) {
    return p.kind == "unavailable" || p.kind == "no-majority" || p.kind == "no-leader" ||
           p.kind == "host-tolerance";
  };
  for (int rechecks = 0;; ++rechecks) {
    TRY_ASSIGN(auto o, look(tool, timeout, sizes));
    if (rechecks == kRechecks || o.problems.empty() || !std::all_of(o.problems.begin(), o.problems.end(), may_pass))
      return o;
    tool.loop().run_for(kRecheckAfter, [] { return false; });
  }
}

void print_problems(const Overview& o, const std::string& indent) {
  for (const auto& [host, causes] : group_problems(o)) {
    if (!host.empty() && causes.front().problem.kind != "host-down")
      daemon::print_line(indent + "on host " + base::printable(host) + ":");
    for (const auto& [p, effects, tables] : causes) {
      daemon::print_line(indent + p.text);
      for (const auto& effect : effects) daemon::print_line(indent + "  " + effect);
      if (!p.text_has_fix()) daemon::print_line(indent + "  fix: " + p.fix);
    }
  }
}

void print_hosts(const Overview& o) {
  daemon::print_line("hosts");
  daemon::Printer out(daemon::Format::table, {"  host", "state", "processes"});
  for (const auto& [name, host] : summarize_hosts(o))
    out.row({"  " + name, host.state(), absl::StrJoin(host.processes, ", ")});
}

void add_hosts(daemon::Json& j, const Overview& o) {
  j.member("host_failures_tolerated", o.tolerance.tolerated)
      .member("host_failures_designed", o.tolerance.designed)
      .member("host_failures_limit", o.tolerance.limit);
  j.key("racks").array();
  for (const auto& [rack, obstacle] : o.tolerance.racks)
    j.object().member("rack", rack).member("may_fail", obstacle.empty()).member("limit", obstacle).end();
  j.end().key("hosts").array();
  for (const auto& [name, host] : summarize_hosts(o))
    j.object().member("host", name).member("state", host.state()).texts("processes", host.processes).end();
  j.end().key("zookeeper").array();
  for (const auto& server : o.ensemble.servers)
    j.object().member("address", to_string(server.address)).member("mode", server.mode).end();
  j.end();
}

void print_gateways(const Overview& o) {
  const auto gateways = list_gateways(o);
  if (gateways.empty()) return;
  daemon::print_line("gateways");
  daemon::Printer out(daemon::Format::table, {"  program", "host", "address"});
  for (const auto& gateway : gateways) out.row({"  " + gateway.program, gateway.host, gateway.address});
}

void print_tables(const Overview& o) {
  daemon::print_line("tables");
  daemon::Printer out(daemon::Format::table, {"  table", "replicas", "partitions", "txnseq", "replication", "state"});
  for (const auto& t : o.tables) {
    if (!t.entry.config) {
      out.row({"  " + t.entry.distribution, daemon::Missing{}, daemon::Missing{}, daemon::Missing{}, daemon::Missing{},
               "damaged"});
      continue;
    }
    const auto& c = *t.entry.config;
    out.row({"  " + t.entry.name, c.replicas, t.map ? std::to_string(t.map->partitions.size()) : "",
             c.metadata_txnseq.value, to_string(c.replication), table_state(t)});
  }
}

void print_nodes(const Overview& o) {
  daemon::print_line("nodes");
  daemon::Printer out(daemon::Format::table, {"  id", "role", "state", "rack", "partitions", "serving", "replpush"});
  for (const auto& [id, n] : o.nodes) {
    size_t held = 0, serving = 0;
    const auto it = o.partds.find(id);
    const bool answered = it != o.partds.end() && it->second;
    if (answered)
      for (const auto& t : it->second->tables)
        for (const auto& p : t.partitions) held++, serving += p.state == "serving";
    out.row({"  " + id.name, coord::role_name(n.role()), server_state(o, n), n.info ? n.info->rack : "",
             answered ? std::to_string(held) : "", answered ? std::to_string(serving) : "",
             answered ? it->second->pusher : ""});
  }
}

daemon::Json& add_problem(daemon::Json& j, const Problem& p) {
  return j.member("kind", p.kind)
      .member("server", p.server)
      .member("host", p.host)
      .member("table", p.table)
      .member("text", p.text)
      .member("fix", p.fix);
}

void add_causes(daemon::Json& j, const Overview& o) {
  for (const auto& [host, causes] : group_problems(o))
    for (const auto& cause : causes) add_problem(j.object(), cause.problem).texts("tables", cause.tables).end();
}

void print_json(const Overview& o, const std::string& cluster, const std::vector<Problem>& advice) {
  daemon::Json j;
  j.object()
      .member("cluster", cluster)
      .member("uuid", to_string(o.format.cluster))
      .member("healthy", o.problems.empty());
  add_hosts(j, o);
  j.texts("problems", o.problems, &Problem::text).key("findings").array();
  for (const auto& p : o.problems) add_problem(j.object(), p).end();
  add_causes(j.end().key("causes").array(), o);
  j.end().key("advice").array();
  for (const auto& a : advice)
    j.object().member("kind", a.kind).member("table", a.table).member("text", a.text).member("fix", a.fix).end();
  j.end().key("conditions").array();
  for (const auto& [server, p] : o.conditions)
    j.object()
        .member("server", server.name)
        .member("kind", p.kind)
        .member("table", p.table)
        .member("partition", p.partition.none() ? "" : to_string(p.partition))
        .member("text", p.text)
        .member("fix", p.fix)
        .end();
  j.end().key("nodes").array();
  for (const auto& [id, n] : o.nodes) {
    j.object().member("id", id.name).member("live", n.live()).member("state", server_state(o, n));
    j.member("host", o.server_hosts.of(id));
    if (const auto it = o.partds.find(id); it != o.partds.end()) {
      j.member("answers", it->second.has_value());
      if (it->second)
        j.member("ready", it->second->ready)
            .member("read_only", it->second->read_only)
            .member("pusher", it->second->pusher)
            .member("pusher_ms", it->second->pusher_ms);
    }
    j.end();
  }
  j.end().key("gateways").array();
  for (const auto& g : list_gateways(o))
    j.object().member("program", g.program).member("host", g.host).member("address", g.address).end();
  j.end().key("tables").array();
  for (const auto& t : o.tables) {
    j.object()
        .member("table", t.entry.name)
        .member("txnseq", t.entry.config ? t.entry.config->metadata_txnseq.value : 0);
    j.key("replication");
    t.entry.config ? j.text(to_string(t.entry.config->replication)) : j.null();
    j.member("partitions", t.map ? t.map->partitions.size() : 0)
        .member("short_of_replica", t.short_of_replica)
        .member("short_of_majority", t.short_of_majority)
        .member("without_leader", t.without_leader)
        .member("unavailable", t.unavailable)
        .member("fenced", t.fenced)
        .member("state", table_state(t))
        .end();
  }
  j.end().key("operations").array();
  for (const auto& op : o.operations)
    j.object()
        .member("attempt", to_string(op.attempt))
        .member("table", op.table)
        .member("region", op.region.value)
        .member("what", op.what)
        .member("detail", op.detail)
        .member("phase", op.phase)
        .member("driver", op.driver)
        .end();
  daemon::print_line(j.end().end().str());
}

}  // namespace

base::Result<Overview> collect_overview(Tool& tool, base::Duration timeout) { return look(tool, timeout, false); }

const char* table_state(const TableSummary& t) {
  if (!t.entry.config) return "damaged";
  if (t.entry.config->dropped) return "dropped";
  if (!t.map) return "no map";
  if (t.map->options.contains(model::kRestoringOption)) return "restore incomplete";
  const auto n = t.map->partitions.size();
  if (t.unavailable == n) return "unavailable";
  if (t.unavailable > 0) return "unavailable in part";
  if (const auto lost = t.short_of_majority - t.without_leader; lost > 0)
    return lost == n ? "no majority" : "no majority in part";
  if (t.without_leader > 0) return t.without_leader == n ? "no leader" : "no leader in part";
  if (t.fenced && !t.standby) return "fenced";
  return t.short_of_replica ? "short of replicas" : t.unhealthy ? "degraded" : t.standby ? "standby" : "healthy";
}

const char* server_state(const Overview& o, const NodeEntry& node) {
  if (!node.live()) return node.dead() ? "dead" : o.stale.contains(node.id) ? "stale" : "down";
  const auto status = o.partds.find(node.id);
  if (status != o.partds.end() && !status->second) return "not answering";
  if (const auto md = o.mdservers.find(node.id); md != o.mdservers.end() && !md->second) return "not answering";
  if (!node.info && is_partd(node)) return "removed";
  if (status != o.partds.end()) {
    if (has_problem(*status->second, "cut-off")) return "cut off";
    if (!status->second->ready) return "catching up";
    if (has_problem(*status->second, "clock")) return "bad clock";
    if (has_problem(*status->second, "slow")) return "slow";
    if (status->second->verdict.memory_short) return "low memory";
  }
  if (node.info && node.info->timed_out) return "rejoining";
  return node.active->readonly ? "read-only" : "live";
}

base::Result<int> status(Tool& tool, const StatusFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(auto o, look_until_steady(tool, timeout, flags.html));
  find_redis_problems(tool, o, timeout);
  find_large_tags(tool, o, timeout);
  const int exit = o.problems.empty() ? daemon::kExitDone : daemon::kExitFindings;
  if (flags.html) return daemon::print_line(status_page(o, tool.flags().cluster, o.now)), exit;
  const auto advice = flags.problems_only ? std::vector<Problem>() : find_idle_servers(tool, o, timeout);
  if (tool.format() == daemon::Format::json) return print_json(o, tool.flags().cluster, advice), exit;
  const bool several_hosts = summarize_hosts(o).size() > 1;
  const auto tolerance = "the cluster " + tolerance_text(o.tolerance);
  if (flags.problems_only) {
    if (several_hosts && !o.problems.empty()) daemon::print_line(tolerance);
    print_problems(o, "");
    if (o.problems.empty()) daemon::print_line("all is well");
    return exit;
  }
  daemon::print_line("cluster " + tool.flags().cluster + "  " + to_string(o.format.cluster));
  if (several_hosts) print_hosts(o);
  print_nodes(o);
  print_gateways(o);
  print_tables(o);
  if (!o.jobs.empty()) daemon::print_line("jobs");
  if (!o.jobs.empty()) print_jobs(o.jobs, o.now, daemon::Format::table, "  ");
  if (!o.operations.empty()) daemon::print_line("operations");
  for (const auto& op : o.operations)
    daemon::print_line("  " + op.what + " " + op.table + " region " + to_string(op.region) + " " + op.detail + "  " +
                       op.phase + "  " + to_string(op.attempt) + (op.driver.empty() ? "" : "  run by " + op.driver));
  if (!advice.empty()) daemon::print_line("advice");
  for (const auto& a : advice) daemon::print_line("  " + a.text + "\n    fix: " + a.fix);
  if (several_hosts) daemon::print_line(tolerance);
  if (!o.tolerance.racks.empty()) daemon::print_line("the cluster " + rack_tolerance_text(o.tolerance));
  daemon::print_line(o.problems.empty() ? "all is well" : "problems");
  print_problems(o, "  ");
  return exit;
}

}  // namespace cantle::zkctl
