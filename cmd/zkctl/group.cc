#include "cmd/zkctl/group.h"

#include <algorithm>

#include "lib/common/model/key_mapping.h"

namespace cantle::zkctl {
namespace {

// True if the two tables disagree about the keys that `server` holds.
bool differ_on(const model::Metadata& primary, const model::Metadata& secondary, const model::ServerId& server) {
  return std::any_of(secondary.partitions.begin(), secondary.partitions.end(), [&](const model::Partition& p) {
    const bool wanted = std::ranges::count(route::target_servers(*primary.find(p.interval.begin)), server) != 0;
    return wanted != (model::find_assignment(p, server) != nullptr);
  });
}

}  // namespace

route::GroupMember member_of(const TableEntry& table) {
  if (!table.config || table.config->dropped) return {"", 0, table.name};
  return route::group_member(table.name, table.config->options);
}

std::map<std::string, std::vector<std::string>> list_groups(const std::vector<TableEntry>& tables) {
  std::set<route::GroupMember> members;
  for (const auto& table : tables) members.insert(member_of(table));
  std::map<std::string, std::vector<std::string>> groups;
  for (const auto& member : members)
    if (!member.group.empty()) groups[member.group].push_back(member.table);
  return groups;
}

std::string layout_owner(const std::vector<TableEntry>& tables, const std::string& table) {
  const auto entry = std::ranges::find(tables, table, &TableEntry::name);
  const auto group = entry != tables.end() ? member_of(*entry).group : "";
  return group.empty() ? table : list_groups(tables).at(group).front();
}

base::Status adopt_layout(Tool& tool, const TableCreateFlags& flags, const route::Maps& members,
                          model::ops::CreateTable& op) {
  const auto& primary = *members.front();
  if (!flags.servers.empty() || !flags.points.empty() || flags.buckets != 0)
    return base::fail(base::Code::conflict,
                      "group " + flags.group + " already has a layout; omit --servers, --points and --buckets");
  for (const auto& [name, value] : op.options)
    if (route::is_layout_option(name) && value != model::option(primary, name))
      return base::fail(base::Code::conflict,
                        "option " + name + " is shared by group " + flags.group + "; change it with zkctl table set");
  if (!flags.has_keyspace) op.keyspace = primary.keyspace;
  if (!flags.has_replicas) op.replicas = primary.replicas;
  const std::string hash(model::kHashOption);
  if (!flags.hash.empty()) op.options[hash] = flags.hash;
  if (op.keyspace == model::Keyspace::hash) op.options.try_emplace(hash, model::option(primary, hash));
  return route::join_group(op, members, tool.random());
}

base::Result<client::ChangeSpec> option_change(Tool& tool, const std::string& table, const model::ops::SetOption& op) {
  client::ChangeSpec spec{table, {op}};
  if (route::is_layout_option(op.name)) {
    TRY_ASSIGN(const auto tables, tool.tables());
    spec.table = layout_owner(tables, table);
  }
  if (op.name != route::kGroupOption) return spec;
  model::ops::SetOption rank{route::kGroupRankOption, std::nullopt};
  if (op.value) {
    TRY_ASSIGN(const auto map, tool.map(table, std::chrono::seconds(10)));
    if (route::group_member(*map).group == *op.value) return spec;
    TRY_ASSIGN(const auto groups, tool.open<client::Groups>());
    TRY_ASSIGN(const auto members, groups->members(*op.value));
    if (!members.empty()) TRY(route::check_fits(*members.front(), *map));
    if (!members.empty() && members.front()->replicas != map->replicas)
      return base::fail(base::Code::conflict, "group " + *op.value + " has " +
                                                  std::to_string(members.front()->replicas) +
                                                  " replicas; first run zkctl table set " + table + " replicas");
    rank.value = route::next_group_rank(members);
  }
  spec.operations.emplace_back(std::move(rank));
  return spec;
}

base::Status await_secondaries(Tool& tool, const model::ServerId& server, const std::string& only_table,
                               base::Instant deadline, bool progress) {
  TRY_ASSIGN(const auto tables, tool.tables());
  TRY_ASSIGN(auto* md, tool.md());
  for (const auto& group : list_groups(tables)) {
    if (!only_table.empty() && std::ranges::count(group.second, only_table) == 0) continue;
    const auto remaining = [&]() -> base::Result<std::string> {
      if (tool.interrupted()) return base::fail(base::Code::cancelled, "detached; the moves continue");
      TRY_ASSIGN(const auto maps, client::Groups(tool.session(), *md).members(group.first));
      for (size_t i = 1; i < maps.size(); i++) {
        TRY(route::check_fits(*maps.front(), *maps[i]));
        if (differ_on(*maps.front(), *maps[i], server))
          return "group " + group.first + ": table " + maps[i]->name + " is still moving";
      }
      return "";
    };
    TRY(client::Rebalancer(tool.session(), *md).wait_until(remaining, deadline, progress));
  }
  return base::ok();
}

}  // namespace cantle::zkctl
