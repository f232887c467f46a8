#include "cmd/partc-backup/catalog.h"

#include "lib/client/await.h"
#include "lib/client/marker.h"
#include "lib/common/coord/layout.h"
#include "lib/common/coord/sync_session.h"
#include "lib/common/model/fence.h"

namespace cantle::partc {
namespace {

using NodesByPath = std::map<std::string, base::Result<coord::Node>>;

// Sends all reads at once, in order. The paths are distinct, and there is at least one.
base::Result<NodesByPath> read_nodes(Tool& tool, const std::vector<std::string>& paths, base::Duration timeout) {
  return client::await<NodesByPath>(tool.loop(), timeout, [&](const auto& done) {
    const auto nodes = std::make_shared<NodesByPath>();
    for (const auto& path : paths)
      tool.coordination().session().get(path, nullptr,
                                        [nodes, path, done, count = paths.size()](base::Result<coord::Node> node) {
                                          nodes->emplace(path, std::move(node));
                                          if (nodes->size() == count) done(std::move(*nodes));
                                        });
  });
}

base::Result<Catalog> list_configs(Tool& tool, base::Duration timeout, DamagedConfigs damaged) {
  auto& session = tool.coordination().session();
  const coord::Layout layout(tool.flags().cluster);
  const auto directory = layout.distributions();
  TRY(client::await<base::Nothing>(tool.loop(), timeout, [&](const auto& done) { session.sync(directory, done); }));
  TRY_ASSIGN(const auto children, client::await<coord::Children>(tool.loop(), timeout, [&](const auto& done) {
               session.children(directory, nullptr, done);
             }));
  std::vector<std::string> names, paths;
  for (const auto& child : children.names)
    if (const auto distribution = coord::parse_distribution(child)) {
      names.push_back(distribution->table);
      paths.push_back(layout.config(child));
    }
  paths.push_back(layout.format());  // last, so that it vouches for the other reads
  TRY_ASSIGN(const auto nodes, read_nodes(tool, paths, timeout));
  TRY_ASSIGN(const auto format_node, nodes.at(layout.format()));
  TRY_ASSIGN(const auto format, coord::parse_format(format_node.value));
  if (format.cluster != tool.cluster_uuid())
    return base::fail(base::Code::identity, "another cluster now has this address; correct the address");
  Catalog catalog;
  for (size_t i = 0; i < names.size(); i++) {
    const auto& node = nodes.at(paths[i]);
    if (!node && node.error().code == base::Code::not_found) continue;
    if (!node) return base::fail(node.error());
    auto config = model::parse_table_config(node->value);
    if (!config && damaged == DamagedConfigs::fail) return base::fail(std::move(config.error()).wrap(paths[i]));
    if (config && !config->dropped) catalog.emplace(names[i], std::move(*config));
  }
  return catalog;
}

}  // namespace

base::Result<Catalog> read_catalog(Tool& tool, base::Duration timeout, DamagedConfigs damaged) {
  tool.loop().refresh_now();
  auto catalog = list_configs(tool, timeout, damaged);
  if (catalog) return catalog;
  auto error = catalog.error();
  if (error.code == base::Code::not_found)
    error = {base::Code::unavailable, "the coordination service has lost its data; see cantle-operations(7)"};
  return base::fail(std::move(error).wrap("cannot list the tables at " + tool.flags().coord));
}

base::Result<bool> was_dropped(Tool& tool, const model::TableUuid& table) {
  const auto record = tool.coordination().exists(coord::Layout(tool.flags().cluster).dropped(table));
  if (!record && record.error().code != base::Code::not_found) return base::fail(record.error());
  return record.has_value();
}

base::Result<model::Mark> mark_table(Tool& tool, client::Client& client, const client::MapPtr& map,
                                     base::Duration timeout) {
  client::Marker marker(client);
  base::Result<model::Mark> mark;
  TRY(client::retry_transient(tool.loop(), timeout, [&]() -> base::Status {
    mark = marker.attempt(client::mark_request({map}));
    if (mark) return base::ok();
    if (!was_dropped(tool, map->table).value_or(false)) return base::fail(mark.error());
    return base::fail(base::Code::no_such_table, "table " + map->name + " was dropped");
  }));
  return mark;
}

MarkedState marked_state(const model::Mark& mark, const model::TableUuid& table) {
  MarkedState state;
  for (const auto& range : mark.ranges) {
    if (range.table != table) continue;
    state.timeline = range.timeline;
    (model::is_closed(range.fence) ? state.any_closed : state.any_open) = true;
    state.any_opened = state.any_opened || (range.fence != 0 && !model::is_closed(range.fence));
    state.partial = state.partial || model::may_be_partial(range.fence);
    state.fence = std::max(state.fence, range.fence);
  }
  return state;
}

}  // namespace cantle::partc
