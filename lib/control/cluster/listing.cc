#include "lib/control/cluster/listing.h"

#include <utility>

namespace cantle::client {

base::Result<std::vector<std::string>> list_tables(coord::SyncSession& session, const coord::Layout& layout) {
  TRY(session.sync(layout.distributions()));
  TRY_ASSIGN(const auto children, session.children_or_none(layout.distributions()));
  std::vector<std::string> names;
  for (const auto& child : children)
    if (const auto parsed = coord::parse_distribution(child)) names.push_back(parsed->table);
  return names;
}

base::Result<MdClient::MapPtr> read_table_map(MdClient& md, const std::string& table, base::Duration timeout) {
  TRY(model::validate_table_name(table));
  // The request's own deadline comes first, and gives the better error.
  TRY_ASSIGN(auto map, wait_for<MdClient::MapPtr>(md.loop(), 2 * timeout + std::chrono::seconds(1),
                                                  [&](auto done) { md.get(table, {}, timeout, done); }));
  if (map->dropped) return base::fail(base::Code::no_such_table, "table " + table + " was dropped");
  return map;
}

base::Result<std::vector<MdClient::MapPtr>> read_table_maps(MdClient& md, const std::vector<std::string>& tables,
                                                            base::Duration timeout) {
  std::vector<MdClient::MapPtr> maps;
  for (const auto& table : tables) {
    auto map = read_table_map(md, table, timeout);
    if (map)
      maps.push_back(std::move(*map));
    else if (map.error().code != base::Code::no_such_table)
      return base::fail(std::move(map).error());
  }
  return maps;
}

base::Result<std::set<model::ServerId>> live_partds(coord::SyncSession& session, const coord::Layout& layout) {
  std::set<model::ServerId> live;
  TRY_ASSIGN(const auto registered, list_servers(session, layout.active(), coord::parse_active));
  for (const auto& [id, active] : registered)
    if (active.role == coord::Role::partd) live.insert(id);
  return live;
}

base::Result<proto::World> read_world(coord::SyncSession& session, const coord::Layout& layout,
                                      const std::string& distribution,
                                      const std::function<base::Result<MdClient::MapPtr>()>& read_map) {
  proto::World world;
  TRY_ASSIGN(world.live, live_partds(session, layout));
  TRY_ASSIGN(const auto reports, list_servers(session, layout.observed(distribution), coord::parse_observed));
  for (const auto& [id, report] : reports) world.observed[id] = report.txnseq;
  TRY_ASSIGN(world.map, read_map());
  if (world.map->replication == model::Replication::push) return world;
  for (const auto& p : world.map->partitions) {
    if (!p.split && !p.merge && p.moves.empty()) continue;
    const auto node = session.get(layout.government(distribution, p.region));
    if (!node) continue;
    if (auto government = coord::parse_government(node->value))
      world.governments[p.id] = {std::move(*government), node->stat.version};
  }
  return world;
}

base::Result<std::map<std::string, std::string>> read_children(coord::SyncSession& session,
                                                               const std::string& directory) {
  TRY_ASSIGN(const auto names, session.children_or_none(directory));
  std::map<std::string, std::string> values;
  for (const auto& name : names) {
    auto node = session.get(directory + "/" + name);
    if (node)
      values[name] = std::move(node->value);
    else if (node.error().code != base::Code::not_found)
      return base::fail(std::move(node).error());
  }
  return values;
}

}  // namespace cantle::client
