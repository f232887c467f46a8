#include "lib/control/route/cluster_load.h"

#include <algorithm>
#include <utility>

#include "lib/control/route/goals.h"

namespace cantle::route {

int64_t room_of(uint64_t total_bytes, uint64_t free_bytes) {
  const uint64_t margin = std::min(total_bytes / 8, uint64_t{1} << 30);
  return static_cast<int64_t>((free_bytes - std::min(free_bytes, margin)) / 2 / 1024);
}

ClusterLoad::ClusterLoad(const Maps& tables, const std::optional<Sizes>& sizes, bool complete) {
  all_.complete = complete;
  if (sizes) all_.room = sizes->room;
  std::map<model::PartitionId, int64_t> kib;  // by partition of a primary
  Maps primaries;
  for (const auto& map : tables) {
    if (map->dropped) continue;
    const auto* primary = primary_of(*map, tables);
    if (primary == nullptr) primaries.push_back(map);
    if (!sizes) continue;
    for (const auto& p : map->partitions) {
      const auto* owner = primary != nullptr ? primary->find(p.interval.begin) : &p;
      const auto size = sizes->partitions.find(p.id);
      if (size == sizes->partitions.end())
        all_.complete = false;
      else if (owner != nullptr)
        kib[owner->id] += size->second;
    }
  }
  for (const auto& map : primaries) {
    std::vector<int64_t> own;
    for (const auto& p : map->partitions) own.push_back(kib[p.id]);
    add_table(*map, std::move(own));
  }
}

void ClusterLoad::add_table(const model::Metadata& map, std::vector<int64_t> sizes) {
  auto& table = tables_[map.table];
  table.replicas = map.replicas;
  size_t i = 0;
  for (const auto& p : map.partitions) {
    const int64_t kib = sizes[i++];
    const auto target = target_servers(p), settled = model::settled_servers(p);
    const auto leader = preferred_among(map, p, target);
    table.total.add({1, leader.name.empty() ? 0 : 1, kib});
    for (const auto& id : target) {
      table.servers[id].add({1, id == leader ? 1 : 0, kib});
      const auto room = all_.room.find(id);
      if (room != all_.room.end() && !std::ranges::contains(settled, id))
        room->second = std::max<int64_t>(0, room->second - kib);
    }
  }
  table.sizes = std::move(sizes);
  all_.totals[table.replicas].add(table.total);
  for (const auto& [id, load] : table.servers) all_.servers[id].add(load);
}

Background ClusterLoad::background(const model::TableUuid& table) const {
  Background rest = all_;
  const auto own = tables_.find(table);
  if (own == tables_.end()) return rest;
  rest.sizes = own->second.sizes;
  // Free space changes all the time. Leaving out what cannot matter keeps plan files reproducible.
  std::erase_if(rest.room, [&](const auto& room) { return room.second >= own->second.total.kib; });
  rest.totals[own->second.replicas].add(own->second.total, -1);
  for (const auto& [id, load] : own->second.servers) rest.servers[id].add(load, -1);
  return rest;
}

void ClusterLoad::replace(const model::TableUuid& table, std::map<model::ServerId, Load> servers) {
  auto& own = tables_[table].servers;
  for (const auto& [id, load] : servers)
    if (const auto room = all_.room.find(id); room != all_.room.end())
      room->second -= std::clamp<int64_t>(load.kib - own[id].kib, 0, room->second);
  for (const auto& [id, load] : own) all_.servers[id].add(load, -1);
  own = std::move(servers);
  for (const auto& [id, load] : own) all_.servers[id].add(load);
}

Load ClusterLoad::on(const model::ServerId& server) const {
  const auto it = all_.servers.find(server);
  return it == all_.servers.end() ? Load{} : it->second;
}

Load ClusterLoad::on(const model::ServerId& server, const model::TableUuid& table) const {
  const auto& servers = tables_.at(table).servers;
  const auto it = servers.find(server);
  return it == servers.end() ? Load{} : it->second;
}

}  // namespace cantle::route
