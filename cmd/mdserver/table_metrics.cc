#include "cmd/mdserver/table_metrics.h"

#include <set>

#include "lib/control/coord/map_copies.h"

namespace cantle::mdserver {
namespace {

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

}  // namespace cantle::mdserver
