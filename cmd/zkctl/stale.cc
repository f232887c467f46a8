#include "cmd/zkctl/stale.h"

#include <cstdio>

#include "cmd/zkctl/hosts/liveness.h"
#include "lib/control/copy/redis_table.h"

namespace cantle::zkctl {

using base::Code;

base::Result<StaleNodes> stale_nodes(Tool& tool, const std::map<model::ServerId, NodeEntry>& nodes) {
  StaleNodes stale;
  for (const auto& [id, n] : nodes) {
    if (n.live() || !n.info || n.info->number.value == 0) continue;
    const auto path = coord::marker_path(tool.at(), n.info->number);
    const auto node = tool.session().get(path);
    if (!node && node.error().code == Code::not_found) continue;
    if (!node) return base::fail(node.error());
    if (const auto marker = coord::parse_marker(node->value); marker && !marker->waiting.empty())
      stale[id] = {path, node->stat.version, *marker};
  }
  return stale;
}

model::StatusProblem stale_problem(const coord::DirMarker& marker) {
  model::StatusProblem problem;
  problem.kind = "stale";
  problem.text = "the data directory is an old copy and cannot be rebuilt: " + marker.waiting;
  problem.fix = marker.missing.empty()
                    ? "remove that cause; the server retries automatically"
                    : "start a server with current data or, if there is none, run zkctl node accept " +
                          join({marker.missing.begin(), marker.missing.end()}) + " --accept-loss";
  return problem;
}

base::Result<int> node_accept(Tool& tool, const NodeAcceptFlags& flags) {
  TRY_ASSIGN(const auto servers, parse_servers(flags.servers));
  TRY(await_liveness(tool, servers, kSessionExpiryMax));
  TRY_ASSIGN(const auto nodes, tool.nodes());
  TRY_ASSIGN(auto stale, stale_nodes(tool, nodes));
  std::vector<coord::Op> ops;
  std::vector<model::ServerId> waiting;
  for (const auto& id : servers) {
    const auto node = nodes.find(id);
    if (node == nodes.end()) return base::fail(Code::not_found, "no server '" + id.name + "'; see zkctl node list");
    if (node->second.live())
      return base::fail(Code::conflict,
                        id.name + " is running on a current data directory; leave it out, or stop it first");
    const auto entry = stale.find(id);
    if (entry == stale.end()) continue;
    auto& found = entry->second;
    found.marker.accepted.insert(servers.begin(), servers.end());
    ops.emplace_back(coord::OpSet{found.path, coord::marker_text(found.marker), found.version});
    waiting.push_back(id);
  }
  if (ops.empty())
    return base::fail(Code::not_found,
                      "none of these servers is waiting with a stale data directory; start them first");
  if (!flags.accept_loss)
    return base::fail(
        daemon::unsafe("partitions held only by " + join(servers) + " lose all writes made since the copies were taken",
                       "--accept-loss"));
  TRY(tool.session().multi(std::move(ops)));
  // The tables cannot be marked, because their servers have yet to start.
  for (const auto& table : tool.tables().value_or(std::vector<TableEntry>()))
    if (table.config && !table.config->dropped &&
        model::redis_format(table.config->options) == model::RedisFormat::paged)
      std::fprintf(stderr, "warning: %s\n", client::redis_check_advice(table.name).c_str());
  daemon::Printer out(tool.format(), {"id", "directory"});
  for (const auto& id : waiting) out.row({id.name, "accepted"});
  return daemon::kExitDone;
}

}  // namespace cantle::zkctl
