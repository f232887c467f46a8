#include "lib/control/cluster/groups.h"

namespace cantle::client {

// Reads the configurations, because the map of an unrelated table may be unavailable.
base::Result<std::set<route::GroupMember>> Groups::list(const std::string& group) {
  std::set<route::GroupMember> found;
  if (group.empty()) return found;
  TRY_ASSIGN(const auto names, cluster_.table_names());
  for (const auto& name : names) {
    const auto node = coord_.get(md_.layout().config(coord::table_directory(name)));
    if (!node && node.error().code != base::Code::not_found) return base::fail(node.error());
    const auto config = model::parse_table_config(node ? node->value : "");
    if (!config || config->dropped) continue;
    if (auto member = route::group_member(name, config->options); member.group == group)
      found.insert(std::move(member));
  }
  return found;
}

base::Result<route::Maps> Groups::members(const std::string& group) {
  TRY_ASSIGN(const auto found, list(group));
  route::Maps maps;
  for (const auto& member : found) {
    if (auto map = cluster_.map(member.table))
      maps.push_back(std::move(*map));
    else if (map.error().code != base::Code::no_such_table)
      return base::fail(std::move(map).error().wrap("group " + group));
  }
  return maps;
}

base::Result<route::Maps> Groups::with(const std::string& table) {
  TRY_ASSIGN(const auto map, cluster_.map(table));
  TRY_ASSIGN(auto maps, members(route::group_member(*map).group));
  if (maps.empty()) maps.push_back(map);
  return maps;
}

base::Result<MdClient::MapPtr> Groups::primary(const std::string& table) {
  TRY_ASSIGN(auto map, cluster_.map(table));
  TRY_ASSIGN(const auto found, list(route::group_member(*map).group));
  if (found.empty() || found.begin()->table == table) return map;
  return cluster_.map(found.begin()->table);
}

base::Status Groups::check_replicas(const model::Metadata& primary, uint32_t replicas) {
  auto resized = primary;
  resized.replicas = replicas;
  TRY_ASSIGN(const auto maps, members(route::group_member(primary).group));
  for (const auto& map : maps) TRY(route::check_fits(resized, *map));
  return base::ok();
}

base::Result<std::string> Groups::remaining(const std::string& group, const model::Interval& keys) {
  TRY_ASSIGN(const auto maps, members(group));
  std::string left;
  for (size_t i = 1; i < maps.size(); i++) {
    TRY(route::check_fits(*maps.front(), *maps[i]));
    if (const auto count = route::partitions_behind(*maps.front(), *maps[i], keys); count != 0)
      left += (left.empty() ? "" : ", ") + std::to_string(count) + " in " + maps[i]->name;
  }
  return left.empty() ? left : "group " + group + ": partitions left to align: " + left;
}

}  // namespace cantle::client
