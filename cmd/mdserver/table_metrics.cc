#include "cmd/mdserver/table_metrics.h"

#include <algorithm>
#include <set>

#include "lib/common/coord/zookeeper/zk_hosts.h"
#include "lib/control/coord/map_copies.h"
#include "lib/control/hosts/server_hosts.h"

namespace cantle::mdserver {
namespace {

constexpr base::Duration kProbeEvery = std::chrono::seconds(10), kProbeTimeout = std::chrono::seconds(3);

hosts::ServerHosts known_hosts(const meta::NodeWatch& nodes) {
  auto infos = nodes.view().infos;
  return hosts::locate(infos, nodes.actives());
}

void add_weakest(metrics::Scrape& scrape, const metrics::Scrape::Labels& labels,
                 const std::vector<route::HostQuorum>& quorums) {
  if (quorums.empty()) return;
  const auto& weakest = *std::ranges::min_element(quorums, {}, route::tolerated_failures);
  scrape.add("cantle_host_failures_tolerated", route::tolerated_failures(weakest), labels);
  scrape.add("cantle_host_failures_designed", weakest.designed, labels);
}

void collect_map(metrics::Scrape& scrape, const model::Metadata& map) {
  size_t splits = 0, merges = 0, moves = 0, rebalancing = 0;
  for (const auto& p : map.partitions) {
    splits += p.split ? 1 : 0;
    merges += p.merge && p.merge->low == p.id ? 1 : 0;
    moves += p.moves.size();
    rebalancing += p.goal.empty() ? 0 : 1;
  }
  scrape.add("cantle_partitions", map.partitions.size(), {map.name});
  scrape.add("cantle_map_version", map.txnseq.value, {map.name});
  scrape.add("cantle_operations", splits, {map.name, "split"});
  scrape.add("cantle_operations", merges, {map.name, "merge"});
  scrape.add("cantle_operations", moves, {map.name, "move"});
  scrape.add("cantle_rebalancing_partitions", rebalancing, {map.name});
}

}  // namespace

void collect_tables(metrics::Scrape& scrape, const meta::Service& service, const meta::NodesView& nodes) {
  std::set<model::ServerId> absent;
  for (const auto& [id, info] : nodes.infos)
    if (info.role == coord::Role::mdserver && !nodes.mdservers.contains(id)) absent.insert(id);
  for (const auto& [name, agent] : service.tables()) {
    const auto status = agent->status();
    if (agent->live() == nullptr || status.dropped || !(status.member || status.regressed)) continue;
    scrape.add("cantle_map_outdated", !status.current || status.regressed, {name});
    if (const auto* config = agent->config())
      scrape.add("cantle_map_copies_missing", coord::missing_map_copies(*config, absent, nodes.mdservers.size()),
                 {name});
    if (const auto* file = agent->live()->last()) collect_map(scrape, *file->map);
  }
}

ToleranceMetrics::ToleranceMetrics(io::Loop& loop, coord::Session& session, std::string url)
    : loop_(loop), session_(session), url_(std::move(url)) {
  if (coord::zk::is_zookeeper_url(url_)) timer_.start({}, kProbeEvery);
}

void ToleranceMetrics::probe() {
  if (probe_) ensemble_ = probe_->result();
  probe_.emplace(loop_, hosts::find_ensemble(url_, ensemble_config_), kProbeTimeout);
  session_.get(hosts::kEnsembleConfigPath, nullptr, lifetime_.guard([this](const base::Result<coord::Node>& node) {
    if (node) ensemble_config_ = node->value;
  }));
}

void ToleranceMetrics::collect(metrics::Scrape& scrape, const meta::Service& service,
                               const meta::NodeWatch& nodes) const {
  if (const auto& ensemble = probe_ && probe_->done() ? probe_->result() : ensemble_; !ensemble.servers.empty())
    add_weakest(scrape, {"zookeeper", ""}, {hosts::ensemble_quorum(ensemble)});
  const auto servers = known_hosts(nodes);
  const hosts::ServerHosts::Check check = [&](const model::ServerId& id) {
    if (!nodes.view().partds.contains(id) && !nodes.view().mdservers.contains(id)) return "down";
    const auto& active = nodes.actives().at(id);
    return active.readonly || !active.verdict.keeps_up() ? "unfit" : "";
  };
  for (const auto& [name, agent] : service.tables()) {
    const auto status = agent->status();
    const auto* file = agent->live() != nullptr ? agent->live()->last() : nullptr;
    if (file == nullptr || agent->config() == nullptr || status.dropped || !status.member) continue;
    add_weakest(scrape, {"map", name}, {servers.map_quorum(*agent->config(), check)});
    std::vector<route::HostQuorum> partitions;
    for (const auto& p : file->map->partitions)
      partitions.push_back(servers.partition_quorum(model::settled_servers(p), file->map->replicas, check));
    add_weakest(scrape, {"partitions", name}, partitions);
  }
}

}  // namespace cantle::mdserver
