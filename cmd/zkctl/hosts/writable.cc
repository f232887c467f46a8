#include "cmd/zkctl/hosts/writable.h"

#include <absl/strings/str_join.h>

#include <algorithm>

#include "cmd/zkctl/fences.h"
#include "lib/common/model/default_levels.h"
#include "lib/common/model/messages/methods.h"
#include "lib/common/model/restore_marker.h"
#include "lib/common/model/timeline.h"

namespace cantle::zkctl {
namespace {

constexpr base::Duration kWritableMapTimeout = std::chrono::seconds(5),
                         kWritableAnswerTimeout = std::chrono::seconds(2);

const model::Government* leader_record(const proto::World& world, const model::PartitionId& partition) {
  const auto it = world.governments.find(partition);
  return it == world.governments.end() ? nullptr : &it->second.government;
}

std::string partition_obstacle(const proto::World& world, const model::Partition& p, const Reach& reach) {
  if (const auto* record = leader_record(world, p.id); record != nullptr && record->cut)
    return "a split or merge has paused its writes";
  const auto level = model::default_write_level(*world.map);
  if (reach.writes >= level) return "";
  auto why = absl::StrJoin(reach.why, ", ");
  if (why.empty()) why = reach.quorum ? "too few followers have caught up" : "its replicas cannot reach each other";
  return level == model::Level::all ? why + ", and write_level is all" : why;
}

// Other servers are not asked, so a hung one costs no time.
base::Result<Partds> ask_replica_servers(Tool& tool, const model::Metadata& map, const Nodes& nodes) {
  Partds partds;
  Poll poll(tool, kWritableAnswerTimeout);
  for (const auto& p : map.partitions)
    for (const auto& a : p.assignments)
      if (nodes.contains(a.server) && nodes.at(a.server).live() && !partds.contains(a.server))
        poll.ask(nodes.at(a.server), kRpc.status, wire::encode(model::StatusRequest{map.name}), partds);
  poll.wait();
  for (const auto& [id, status] : partds)
    if (!status && status.error().code == base::Code::denied) return base::fail(status.error());
  return partds;
}

}  // namespace

void drop_unusable_followers(Partds& partds, const proto::World& world) {
  const auto unusable = [&](const model::PartitionId& partition, const model::ServerId& id) {
    if (!partds.contains(id) || !partds.at(id) || out_of_space(*partds.at(id))) return true;
    const auto* record = leader_record(world, partition);
    return record != nullptr && std::ranges::count(record->voters, id, &model::Voter::server) == 0;
  };
  for (auto& [id, status] : partds) {
    if (!status) continue;
    for (auto& table : status->tables)
      for (auto& p : table.partitions)
        if (p.quorum)
          std::erase_if(p.quorum->replicas, [&](const auto& other) { return unusable(p.id, other.server); });
  }
}

std::string write_obstacle(const proto::World& world, const Partds& partds, const std::vector<Reach>& reach,
                           bool fenced) {
  const auto& map = *world.map;
  const auto table = "table " + map.name;
  if (map.options.contains(model::kRestoringOption)) return table + " is incomplete: its restore has not finished";
  if (fenced || model::starts_closed(map)) return table + " is fenced: it is a standby, or was closed by a failover";
  for (const auto& [id, status] : partds) {
    if (!status) continue;
    for (const auto& problem : status->problems)
      if (problem.kind == "table-full" && problem.table == map.name) return table + " is full: " + problem.text;
  }
  std::string first;
  size_t blocked = 0, i = 0;
  for (const auto& p : map.partitions)
    if (const auto why = partition_obstacle(world, p, reach.at(i++)); !why.empty() && ++blocked == 1)
      first = "region " + to_string(p.region) + " (partition " + to_string(p.id) + "): " + why;
  if (blocked == 0) return "";
  return table + " takes no writes in " + std::to_string(blocked) + " of " + std::to_string(reach.size()) +
         " partitions; " + first;
}

base::Result<std::string> why_not_available(Tool& tool, const model::Metadata& map) {
  TRY_ASSIGN(const auto nodes, tool.nodes());
  TRY_ASSIGN(const auto partds, ask_replica_servers(tool, map, nodes));
  const auto needed = model::default_read_level(map, model::Level::majority) == model::Level::one
                          ? model::Level::one
                          : model::Level::majority;
  for (const auto& p : map.partitions) {
    const auto reach = reach_of(tool, map, p, nodes, partds);
    if (reach.reads < needed)
      return "table " + map.name + " answers no reads in region " + to_string(p.region) + ": " +
             absl::StrJoin(reach.why, ", ");
  }
  return "";
}

base::Result<std::string> why_not_writable(Tool& tool, const std::string& table) {
  TRY_ASSIGN(const auto world, world_of(tool, table, kWritableMapTimeout));
  TRY_ASSIGN(const auto nodes, tool.nodes());
  TRY_ASSIGN(auto partds, ask_replica_servers(tool, *world.map, nodes));
  const auto fences = ask_fences(tool, nodes, partds, kWritableAnswerTimeout);
  // A missing list could hide a fence.
  for (const auto& [id, list] : fences)
    if (!list && list.error().code != base::Code::invalid) partds.at(id) = base::fail(list.error());
  drop_unusable_followers(partds, world);
  std::vector<Reach> reach;
  for (const auto& p : world.map->partitions) reach.push_back(reach_of(tool, *world.map, p, nodes, partds));
  return write_obstacle(world, partds, reach, is_fenced(fences, *world.map));
}

}  // namespace cantle::zkctl
