#include "cmd/zkctl/rebuild/tree_writer.h"

#include <algorithm>

#include "lib/common/base/testing.h"
#include "lib/common/daemon/exit.h"
#include "lib/control/meta/config_ops.h"

namespace cantle::rebuild {
namespace {

using coord::OpCreate;
using Ops = std::vector<coord::Op>;

constexpr const char* kWriterName = "zkctl-rebuild";
constexpr size_t kOpsPerTransaction = 400;  // of the largest znodes, within coord::kMultiBytesMax

void add_server_nodes(const coord::Layout& at, const Plan& plan, Ops& ops) {
  // Server numbers are sequence numbers, which only advance when a child is created.
  for (uint32_t i = 0; i <= plan.last_server_number; i++) {
    ops.emplace_back(OpCreate{at.arrival_prefix(), ""});
    ops.emplace_back(coord::OpRemove{at.arrival_prefix()});
  }
  for (const auto& [id, server] : plan.servers) {
    ops.emplace_back(OpCreate{at.info(id), info_text(server.info)});
    if (server.info.number.value == 0) continue;
    coord::Arrival arrival;
    arrival.server = id;
    arrival.instance = server.instance;
    arrival.at_ms = base::SystemClock().wall_ms();
    const auto digits = to_string(server.info.number);
    ops.emplace_back(
        OpCreate{at.arrival_prefix() + std::string(10 - digits.size(), '0') + digits, arrival_text(arrival)});
  }
}

void add_table_nodes(const coord::Layout& at, const TablePlan& table, Ops& ops) {
  const auto& map = *table.file.map;
  if (table.dropped) {
    ops.emplace_back(OpCreate{at.dropped(map.table), coord::dropped_text({map.name, map.txnseq})});
    return;
  }
  const auto d = coord::table_directory(map.name);
  for (const auto& path : at.table_skeleton(d)) ops.emplace_back(OpCreate{path, ""});
  ops.emplace_back(coord::OpSet{at.nameprefixqueue(d), "next: " + to_string(map.next_region) + "\n"});
  ops.emplace_back(OpCreate{at.replication(d), std::to_string(map.replicas) + "\n"});
  for (const auto& [region, node] : meta::region_nodes(map))
    ops.emplace_back(OpCreate{at.region(d, region), region_text(node)});
  for (const auto& [region, voters] : table.voters) {
    const model::Government record{table.epoch, {}, voters, kWriterName, map.partitions.get(region)->min_txnseq};
    ops.emplace_back(OpCreate{at.government(d, region), coord::government_text(record)});
    ops.emplace_back(OpCreate{at.quorums(d, region), ""});
  }
  model::TableConfig config;
  config.metadata_servers = table.metadata_servers;
  config.writer = kWriterName;
  model::set_current(config, map, table.file.hash());
  ops.emplace_back(OpCreate{at.config(d), to_text(config)});
}

base::Status add_removals(coord::SyncSession& session, const std::string& parent, const std::string& keep, Ops& ops) {
  TRY_ASSIGN(const auto names, session.children_or_none(parent));
  for (const auto& name : names) {
    const auto path = parent + "/" + name;
    if (path == keep) continue;
    TRY(add_removals(session, path, keep, ops));
    ops.emplace_back(coord::OpRemove{path});
  }
  return base::ok();
}

// Returns the marker's version.
base::Result<int32_t> claim_tree(coord::SyncSession& session, const coord::Layout& at) {
  Ops ops;
  for (const auto& path : {at.root(), marker_path(at)})
    if (!session.exists(path)) ops.emplace_back(OpCreate{path, ""});
  const auto format = session.exists(at.format());
  if (!format && format.error().code != base::Code::not_found) return base::fail(format.error());
  if (format) ops.emplace_back(coord::OpRemove{at.format(), format->version});
  ops.emplace_back(coord::OpSet{marker_path(at), ""});
  TRY_ASSIGN(const auto results, session.multi(std::move(ops)));
  return results.back().stat.version;
}

}  // namespace

base::Status check_target(coord::SyncSession& session, const coord::Layout& at, const Plan& plan, bool replace) {
  TRY(session.sync("/"));
  TRY_ASSIGN(const auto live, session.children_or_none(at.active()));
  if (!live.empty())
    return base::fail(
        base::Code::conflict,
        "server " + live.front() + " is registered as live; stop all servers and wait for their sessions to expire");
  TRY_ASSIGN(const auto names, session.children_or_none(at.root()));
  if (names.empty() || session.exists(marker_path(at))) return base::ok();
  const auto node = session.get(at.format());
  if (!node && node.error().code != base::Code::not_found) return base::fail(node.error());
  const auto format = coord::parse_format(node ? node->value : "");
  if (format && format->cluster != plan.format.cluster) {
    TRY_ASSIGN(const auto tables, session.children_or_none(at.distributions()));
    TRY_ASSIGN(const auto servers, session.children_or_none(at.infos()));
    if (tables.empty() && servers.empty()) return base::ok();  // just initialized
    return base::fail(base::Code::identity, at.root() + " belongs to another cluster, " + to_string(format->cluster) +
                                                "; check --coord and --cluster");
  }
  if (replace) return base::ok();
  return base::fail(daemon::unsafe(
      at.root() + (format ? " already holds this cluster's data" : " is not empty") + ", which would be overwritten",
      "--replace"));
}

base::Status write_tree(coord::SyncSession& session, const coord::Layout& at, const Plan& plan) {
  const auto marker = marker_path(at);
  TRY_ASSIGN(const auto version, claim_tree(session, at));
  Ops ops;
  TRY(add_removals(session, at.root(), marker, ops));
  for (const auto& path : at.skeleton())
    if (path != at.root()) ops.emplace_back(OpCreate{path, ""});
  // Tables come first: it is unknown whether a low replica count was chosen, and status reports it for older tables.
  for (const auto& table : plan.tables) add_table_nodes(at, table, ops);
  add_server_nodes(at, plan, ops);
  for (auto next = ops.begin(); next != ops.end();) {
    Ops batch{coord::OpCheck{marker, version}};
    while (next != ops.end() && batch.size() < kOpsPerTransaction) batch.push_back(std::move(*next++));
    TRY(session.multi(std::move(batch)));
    CRASH_POINT("coordination.batch_rebuilt");
  }
  TRY(session.multi({coord::OpRemove{marker, version}, OpCreate{at.format(), format_text(plan.format)}}));
  return base::ok();
}

}  // namespace cantle::rebuild
