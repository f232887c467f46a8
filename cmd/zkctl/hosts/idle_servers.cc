#include "cmd/zkctl/hosts/idle_servers.h"

#include <algorithm>

#include "cmd/zkctl/hosts/write_sample.h"
#include "lib/control/route/goals.h"
#include "lib/control/route/sizing.h"

namespace cantle::zkctl {
namespace {

constexpr uint64_t kBusyWritesPerSecond = 100;

// A quorum table with fewer partitions than servers leaves some without a leader, and any table may leave some without
// a replica. Spreading gains little if every server holds everything anyway, and leader racks leave servers idle on
// purpose.
size_t count_idle(const model::Metadata& map, const std::set<model::ServerId>& servers) {
  if (servers.size() <= map.replicas || map.options.contains(model::kLeaderRacksOption)) return 0;
  auto unused = servers;
  for (const auto& p : map.partitions)
    for (const auto& id : route::target_servers(p)) unused.erase(id);
  const size_t leaders = map.replication == model::Replication::quorum ? map.partitions.size() : servers.size();
  return std::max(unused.size(), servers.size() - std::min(servers.size(), leaders));
}

std::string spreading_fix(const model::Metadata& map, size_t servers, model::Region busiest) {
  auto rebalance = "routegen apply --table " + map.name;
  if (map.partitions.size() >= servers) return "run " + rebalance;
  if (map.keyspace != model::Keyspace::hash)
    return "run splitter split " + map.name + " '#" + to_string(busiest) + "', then " + rebalance;
  return "run splitter double " + map.name + " --buckets " +
         std::to_string(route::buckets_for(servers, route::kBucketsPerServerAdvised)) + ", then " + rebalance;
}

}  // namespace

std::vector<Problem> find_idle_servers(Tool& tool, const Overview& o, base::Duration timeout) {
  std::set<model::ServerId> servers;
  for (const auto& [id, node] : o.nodes)
    if (is_partd(node) && node.live() && node.takes_replicas()) servers.insert(id);
  std::vector<MapPtr> narrow;
  for (const auto& t : o.tables)
    if (t.map && count_idle(*t.map, servers) > 0) narrow.push_back(t.map);
  if (narrow.empty()) return {};

  const WriteSample sample(tool, o, timeout);
  std::vector<Problem> advice;
  for (const auto& map : narrow) {
    uint64_t total = 0, most = 0;
    model::Region busiest;
    for (const auto& p : map->partitions) {
      const uint64_t written = sample.records(p);
      total += written;
      if (written > most) most = written, busiest = p.region;
    }
    const uint64_t rate = sample.per_second(total);
    if (rate < kBusyWritesPerSecond) continue;
    advice.push_back({"idle-servers", "", map->name,
                      "table " + map->name + " takes " + std::to_string(rate) + " writes per second, but leaves " +
                          std::to_string(count_idle(*map, servers)) + " of " + std::to_string(servers.size()) +
                          " servers idle",
                      spreading_fix(*map, servers.size(), busiest)});
  }
  return advice;
}

}  // namespace cantle::zkctl
