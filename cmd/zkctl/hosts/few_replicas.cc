#include "cmd/zkctl/hosts/few_replicas.h"

#include <algorithm>

#include "lib/client/replica_choice.h"
#include "lib/control/route/group.h"

namespace cantle::zkctl {
namespace {

using client::kReplicasDefault;
using client::ReplicaChoice;

// The transactions in which the usable servers joined, in ascending order.
base::Result<std::vector<int64_t>> server_arrivals(Tool& tool, const Nodes& nodes) {
  std::vector<int64_t> arrivals;
  for (const auto& [id, node] : nodes) {
    if (!is_partd(node) || !node.info || node.info->dead || node.info->drain || node.info->reserve) continue;
    const auto stat = tool.session().exists(tool.at().info(id));
    if (!stat && stat.error().code != base::Code::not_found) return base::fail(stat.error());
    if (stat) arrivals.push_back(stat->czxid);
  }
  std::ranges::sort(arrivals);
  return arrivals;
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

Problem few_replicas(const model::Metadata& map, size_t copies, ReplicaChoice choice, size_t servers) {
  const auto set = "zkctl table set " + map.name + " replicas ";
  auto fix = "run " + set + std::to_string(kReplicasDefault);
  if (choice == ReplicaChoice::automatic) fix += ", or wait for routegen watch to do that";
  if (servers < kReplicasDefault) {
    fix = "add a third server and " + fix;
    if (map.replication == model::Replication::push) fix += "; for a second copy now, run " + set + "2";
  }
  fix += "; to keep the count, run " + set + std::to_string(map.replicas);
  if (map.replicas >= kReplicasDefault)
    fix = "wait for the new replicas; zkctl explain " + map.name + " shows the progress";
  return {"few-replicas", "", map.name,
          "table " + map.name + " has only " +
              (copies == 1 ? "one replica, so the loss of one server loses records"
                           : "two replicas, because it was created when the cluster had fewer servers"),
          fix};
}

}  // namespace

base::Status find_few_replicas(Tool& tool, Overview& o) {
  route::Maps maps;
  for (const auto& t : o.tables)
    if (t.map && fewest_copies(*t.map) < kReplicasDefault) maps.push_back(t.map);
  if (maps.empty()) return base::ok();
  TRY_ASSIGN(const auto arrivals, server_arrivals(tool, o.nodes));
  const bool has_three = arrivals.size() >= kReplicasDefault;
  for (const auto& map : maps) {
    const auto copies = fewest_copies(*map);
    if (arrivals.size() <= std::max<size_t>(copies, 1) || route::primary_of(*map, maps) != nullptr) continue;
    TRY_ASSIGN(const auto record, client::read_replica_choice(tool.session(), tool.at(), map->name));
    // Two replicas count as chosen if three were possible. A single one never does, because a restore inherits it.
    const bool older = has_three && record.created_zxid <= arrivals[kReplicasDefault - 1];
    const bool doubtful = map->replicas == 1 || (map->replicas < kReplicasDefault && older);
    if (record.choice == ReplicaChoice::automatic || (record.choice == ReplicaChoice::unknown && doubtful))
      o.problems.push_back(few_replicas(*map, copies, record.choice, arrivals.size()));
  }
  return base::ok();
}

}  // namespace cantle::zkctl
