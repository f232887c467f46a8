#include "cmd/zkctl/hosts/few_replicas.h"

#include <algorithm>
#include <optional>

#include "lib/client/replica_choice.h"
#include "lib/control/route/group.h"

namespace cantle::zkctl {
namespace {

using client::kReplicasDefault;
using client::ReplicaChoice;

// The transaction in which the third of the usable servers joined. Empty if there are fewer.
base::Result<std::optional<int64_t>> third_arrival(Tool& tool, const Nodes& nodes) {
  std::vector<int64_t> arrivals;
  for (const auto& [id, node] : nodes) {
    if (!is_partd(node) || !node.info || node.info->dead || node.info->drain || node.info->reserve) continue;
    const auto stat = tool.session().exists(tool.at().info(id));
    if (!stat && stat.error().code != base::Code::not_found) return base::fail(stat.error());
    if (stat) arrivals.push_back(stat->czxid);
  }
  if (arrivals.size() < kReplicasDefault) return std::nullopt;
  std::ranges::sort(arrivals);
  return arrivals[kReplicasDefault - 1];
}

// The replica count changes at once, and the partitions follow one by one.
size_t fewest_copies(const model::Metadata& map) {
  size_t fewest = map.replicas;
  for (const auto& p : map.partitions) {
    const auto complete = [](const model::Assignment& a) { return model::answers_reads(a.state); };
    if (!p.goal.empty()) fewest = std::min<size_t>(fewest, std::ranges::count_if(p.assignments, complete));
  }
  return fewest;
}

Problem few_replicas(const model::Metadata& map, size_t copies, ReplicaChoice choice) {
  const auto set = "zkctl table set " + map.name + " replicas ";
  auto fix = "run " + set + std::to_string(kReplicasDefault);
  if (choice == ReplicaChoice::automatic) fix += ", or wait for routegen watch to do that";
  fix += "; to keep the count, run " + set + std::to_string(map.replicas);
  if (map.replicas >= kReplicasDefault)
    fix = "wait for the new replicas; zkctl explain " + map.name + " shows the progress";
  return {"few-replicas", "", map.name,
          "table " + map.name + " has only " + (copies == 1 ? "one replica" : "two replicas") +
              ", because it was created when the cluster had fewer servers",
          fix};
}

}  // namespace

base::Status find_few_replicas(Tool& tool, Overview& o) {
  route::Maps maps;
  for (const auto& t : o.tables)
    if (t.map && fewest_copies(*t.map) < kReplicasDefault) maps.push_back(t.map);
  if (maps.empty()) return base::ok();
  TRY_ASSIGN(const auto grown_at, third_arrival(tool, o.nodes));
  if (!grown_at) return base::ok();
  for (const auto& map : maps) {
    if (route::primary_of(*map, maps) != nullptr) continue;
    TRY_ASSIGN(const auto record, client::read_replica_choice(tool.session(), tool.at(), map->name));
    const bool older = map->replicas < kReplicasDefault && record.created_zxid <= *grown_at;
    if (record.choice == ReplicaChoice::automatic || (record.choice == ReplicaChoice::unknown && older))
      o.problems.push_back(few_replicas(*map, fewest_copies(*map), record.choice));
  }
  return base::ok();
}

}  // namespace cantle::zkctl
