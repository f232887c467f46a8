// status: the cluster at a glance, and what is wrong with it.
#include <algorithm>

#include "cmd/zkctl/page/status_page.h"
#include "cmd/zkctl/verbs.h"
#include "cmd/zkctl/world.h"
#include "lib/base/printable.h"
#include "lib/daemon/duration.h"
#include "lib/daemon/json.h"

namespace cantle::zkctl {

namespace {

void look_at_partitions(TableSummary& t, const Nodes& nodes, const Partds& partds) {
  for (const auto& p : t.map->partitions) {
    bool all = true;
    for (const auto& a : p.assignments) {
      const auto it = nodes.find(a.server);
      const bool works = it != nodes.end() && it->second.live() && model::answers_reads(a.state);
      if (!works && a.state != model::AssignmentState::proposed) all = false;
    }
    if (!all) t.short_of_replica++;
    const auto& reach = t.reach.emplace_back(reach_of(*t.map, p, nodes, partds));
    if (!reach.below_majority()) continue;
    if (t.why.empty()) t.why = reach.why;
    t.short_of_majority++;
    t.unavailable += reach.none();
  }
}

std::string count_text(size_t n, const char* what) { return std::to_string(n) + " " + what + (n == 1 ? "" : "s"); }

size_t live_metadata_servers(const model::TableConfig& config, const Nodes& nodes) {
  return std::count_if(config.metadata_servers.begin(), config.metadata_servers.end(), [&](const auto& server) {
    const auto it = nodes.find(server);
    return it != nodes.end() && it->second.live();
  });
}

// A follower does not know when its last block differs from the leader's; only the leader reports that.
void add_faulted_followers(Overview& o, const model::StatusTable& table) {
  for (const auto& p : table.partitions) {
    if (!p.quorum) continue;
    for (const auto& follower : p.quorum->replicas) {
      const auto same = [&](const DataCondition& c) { return c.server == follower.server && c.problem.partition == p.id; };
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
    const auto& p = group.front()->problem;
    auto line = group.front()->server.name;
    if (!p.table.empty()) line += ", table " + p.table;
    if (!p.partition.none()) line += ", partition " + to_string(p.partition);
    if (group.size() > 1) line += " and " + std::to_string(group.size() - 1) + " more";
    o.problems.push_back(base::printable(line + ": " + p.kind + ": " + p.text + "; fix: " + p.fix));
    for (auto& t : o.tables) t.unhealthy = t.unhealthy || t.entry.name == p.table;
  }
}

void find_problems(Overview& o) {
  const auto problem = [&](std::string text) { o.problems.push_back(std::move(text)); };
  for (const auto& [id, n] : o.nodes) {
    if (!n.live() && n.info && !n.info->dead && !o.stale.contains(id)) problem(id.name + " is down");
    if (n.live() && n.info && n.info->dead)
      problem(id.name + " is marked dead but still registered: stop it, and add it again under a new ID");
  }
  for (const auto& [id, status] : o.partds) {
    if (!status) {
      problem(id.name + " does not answer: " + status.error().text);
      continue;
    }
    if (!status->read_only.empty()) problem(id.name + " is read-only: " + status->read_only);
    if (!status->ready) problem(id.name + " is not ready: it is catching up");
    if (const auto text = pusher_trouble(*status); !text.empty())
      problem(text + ": lagging replicas cannot catch up from this server");
    if (status->coord != "connected") problem(id.name + " cannot reach the coordination service");
  }
  for (const auto& t : o.tables) {
    const auto name = t.entry.name.empty() ? t.entry.distribution : t.entry.name;
    if (!t.entry.config)
      problem("table " + name + ": " + t.entry.damage);
    else if (!t.map && !t.entry.config->dropped)
      problem("table " + name + ": cannot fetch the partition map: " + t.error);
    if (!t.entry.config) continue;
    std::string why;
    for (const auto& w : t.why) why += (why.empty() ? ": " : ", ") + w;
    if (t.unavailable)
      problem("table " + name + ": " + count_text(t.unavailable, "partition") + " unavailable at every level" + why);
    if (t.short_of_majority > t.unavailable)
      problem("table " + name + ": " + count_text(t.short_of_majority - t.unavailable, "partition") +
              " without a majority of replicas" + why);
    if (t.short_of_replica)
      problem("table " + name + ": " + count_text(t.short_of_replica, "partition") + " missing a replica");
    if (t.entry.config->dropped) continue;
    if (live_metadata_servers(*t.entry.config, o.nodes) < model::majority(*t.entry.config))
      problem("table " + name + ": fewer than a majority of its metadata servers are up");
  }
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
  TRY_ASSIGN(const auto requests, request_maps(tool, o.nodes, timeout));
  o.partds = ask_partds(tool, o.nodes, timeout, sizes);
  tool.loop().run_for(timeout, [&] { return requests->pending == 0; });
  // Without any server's answer, healthy tables would be reported as unavailable.
  const auto denied = [](const auto& p) { return !p.second && p.second.error().code == base::Code::denied; };
  if (!o.partds.empty() && std::all_of(o.partds.begin(), o.partds.end(), denied))
    return base::fail(o.partds.begin()->second.error());
  o.tables = requests->tables;
  std::vector<MapPtr> maps;
  for (auto& t : o.tables) {
    if (!t.map) continue;
    look_at_partitions(t, o.nodes, o.partds);
    maps.push_back(t.map);
  }
  if (auto operations = operations_in(tool, maps)) o.operations = std::move(*operations);
  TRY_ASSIGN(o.stale, stale_nodes(tool, o.nodes));
  find_conditions(o);
  find_problems(o);
  return o;
}

void print_tables(const Overview& o) {
  daemon::print_line("tables");
  daemon::Printer out(daemon::Format::table, {"  table", "replicas", "partitions", "txnseq", "state"});
  for (const auto& t : o.tables) {
    if (!t.entry.config) {
      out.row({"  " + t.entry.distribution, daemon::Missing{}, daemon::Missing{}, daemon::Missing{}, "damaged"});
      continue;
    }
    const auto& c = *t.entry.config;
    out.row({"  " + t.entry.name, c.replicas, t.map ? std::to_string(t.map->partitions.size()) : "",
             c.metadata_txnseq.value, table_state(t)});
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
    const auto role = n.active ? n.active->role : n.info ? n.info->role : coord::Role::partd;
    out.row({"  " + id.name, coord::role_name(role), server_state(o, n), n.info ? n.info->rack : "",
             answered ? std::to_string(held) : "", answered ? std::to_string(serving) : "",
             answered ? it->second->pusher : ""});
  }
}

void print_json(const Overview& o, const std::string& cluster) {
  daemon::Json j;
  j.object()
      .member("cluster", cluster)
      .member("uuid", to_string(o.format.cluster))
      .member("healthy", o.problems.empty());
  j.key("problems").array();
  for (const auto& p : o.problems) j.text(p);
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
    j.object().member("id", id.name).member("live", n.live());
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
  j.end().key("tables").array();
  for (const auto& t : o.tables) {
    j.object()
        .member("table", t.entry.name)
        .member("txnseq", t.entry.config ? t.entry.config->metadata_txnseq.value : 0);
    j.member("partitions", t.map ? t.map->partitions.size() : 0)
        .member("short_of_replica", t.short_of_replica)
        .member("short_of_majority", t.short_of_majority)
        .member("unavailable", t.unavailable)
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

const char* table_state(const TableSummary& t) {
  if (!t.entry.config) return "damaged";
  if (t.entry.config->dropped) return "dropped";
  if (!t.map) return "no map";
  const auto n = t.map->partitions.size();
  if (t.unavailable == n) return "unavailable";
  if (t.unavailable > 0) return "unavailable in part";
  if (t.short_of_majority > 0) return t.short_of_majority == n ? "no majority" : "no majority in part";
  return t.short_of_replica ? "short of replicas" : t.unhealthy ? "degraded" : "healthy";
}

const char* server_state(const Overview& o, const NodeEntry& node) {
  if (!node.live()) return node.info && node.info->dead ? "dead" : o.stale.contains(node.id) ? "stale" : "down";
  const auto status = o.partds.find(node.id);
  if (status != o.partds.end() && !status->second) return "not answering";
  if (status != o.partds.end() && !status->second->ready) return "catching up";
  return node.active->readonly ? "read-only" : "live";
}

base::Result<int> status(Tool& tool, const StatusFlags& flags) {
  TRY_ASSIGN(const auto timeout, daemon::parse_duration(flags.timeout));
  TRY_ASSIGN(const auto o, look(tool, timeout, flags.html));
  const bool findings = flags.problems_only ? !o.problems.empty() : !o.conditions.empty();
  const int exit = findings ? daemon::kExitFindings : daemon::kExitDone;
  if (flags.html) return daemon::print_line(status_page(o, tool.flags().cluster, tool.loop().wall_ms())), exit;
  if (tool.format() == daemon::Format::json) return print_json(o, tool.flags().cluster), exit;
  if (flags.problems_only) {
    for (const auto& p : o.problems) daemon::print_line(p);
    if (o.problems.empty()) daemon::print_line("all is well");
    return exit;
  }
  daemon::print_line("cluster " + tool.flags().cluster + "  " + to_string(o.format.cluster));
  print_nodes(o);
  print_tables(o);
  if (!o.operations.empty()) daemon::print_line("operations");
  for (const auto& op : o.operations)
    daemon::print_line("  " + op.what + " " + op.table + " region " + to_string(op.region) + " " + op.detail + "  " +
                       op.phase + "  " + to_string(op.attempt) + (op.driver.empty() ? "" : "  run by " + op.driver));
  daemon::print_line(o.problems.empty() ? "all is well" : "problems");
  for (const auto& p : o.problems) daemon::print_line("  " + p);
  return exit;
}

}  // namespace cantle::zkctl
