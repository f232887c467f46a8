#include "cmd/mdserver/tolerance_metrics.h"

#include <algorithm>

#include "lib/common/coord/zookeeper/zk_hosts.h"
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

}  // namespace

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
