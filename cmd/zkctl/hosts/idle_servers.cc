#include "cmd/zkctl/hosts/idle_servers.h"

#include <algorithm>

#include "cmd/zkctl/poll.h"
#include "lib/route/goals.h"
#include "lib/route/sizing.h"

namespace cantle::zkctl {
namespace {

constexpr base::Duration kWriteSample = std::chrono::milliseconds(500);
constexpr uint64_t kBusyWritesPerSecond = 100;

using LogEnds = std::map<model::AssignmentId, uint64_t>;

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

LogEnds read_log_ends(Tool& tool, const Overview& o, base::Duration timeout) {
  Partds replies;
  Poll poll(tool, timeout);
  for (const auto& [id, status] : o.partds)
    if (status) poll.ask(o.nodes.at(id), "status", wire::encode(model::StatusRequest{"", false}), replies);
  poll.wait();
  LogEnds ends;
  for (const auto& [id, status] : replies)
    if (status)
      for (const auto& table : status->tables)
        for (const auto& replica : table.partitions)
          if (replica.state == "serving") ends[replica.assignment] = replica.end.lsn.value;
  return ends;
}

// The median ignores a replica that is stalled or catching up.
uint64_t records_written(const model::Partition& p, const LogEnds& before, const LogEnds& after) {
  std::vector<uint64_t> counts;
  for (const auto& a : p.assignments)
    if (before.contains(a.id) && after.contains(a.id))
      counts.push_back(after.at(a.id) - std::min(after.at(a.id), before.at(a.id)));
  std::sort(counts.begin(), counts.end());
  return counts.empty() ? 0 : counts[(counts.size() - 1) / 2];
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
    if (is_partd(node) && node.live() && node.info && !node.info->dead && !node.info->drain && !node.info->reserve)
      servers.insert(id);
  std::vector<MapPtr> narrow;
  for (const auto& t : o.tables)
    if (t.map && count_idle(*t.map, servers) > 0) narrow.push_back(t.map);
  if (narrow.empty()) return {};

  const auto began = tool.loop().refresh_now();
  const auto before = read_log_ends(tool, o, timeout);
  tool.loop().run_for(kWriteSample, [] { return false; });
  const auto elapsed_ms = static_cast<uint64_t>(std::max<int64_t>(1, base::to_ms(tool.loop().refresh_now() - began)));
  const auto after = read_log_ends(tool, o, timeout);

  std::vector<Problem> advice;
  for (const auto& map : narrow) {
    uint64_t total = 0, most = 0;
    model::Region busiest;
    for (const auto& p : map->partitions) {
      const uint64_t written = records_written(p, before, after);
      total += written;
      if (written > most) most = written, busiest = p.region;
    }
    const uint64_t rate = total * 1000 / elapsed_ms;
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
