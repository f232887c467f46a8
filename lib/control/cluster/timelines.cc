#include "lib/control/cluster/timelines.h"

#include <algorithm>

#include "lib/client/marker.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/fence.h"
#include "lib/control/cluster/listing.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/coord/dropped_table.h"

namespace cantle::client {

model::Timeline Timelines::next(model::Timeline above) {
  return model::next_timeline(above, md_.loop().wall_ms(), md_.loop().random().u64());
}

base::Result<std::optional<model::Timeline>> Timelines::last_dropped(const std::string& name) {
  md_.loop().refresh_now();
  TRY(coord_.sync(md_.layout().root()));
  std::optional<model::Timeline> last;
  TRY_ASSIGN(const auto records, read_children(coord_, md_.layout().dropped()));
  for (const auto& [uuid, text] : records) {
    const auto table = coord::parse_dropped_table(text);
    if (!table || table->name != name) continue;
    const auto& definition = table->definition;
    last = std::max(last.value_or(model::Timeline{}), definition ? timeline_of(*definition) : model::Timeline{});
  }
  // A pruned record may have had this name. This read comes last, because pruning can run during the others.
  const auto pruned = coord_.get(md_.layout().dropped());
  if (!pruned && pruned.error().code != base::Code::not_found) return base::fail(pruned.error());
  if (pruned && !pruned->value.empty())
    last = std::max(last.value_or(model::Timeline{}), coord::dropped_timeline(pruned->value));
  return last;
}

base::Status Timelines::prepare_new(model::ops::CreateTable& create) {
  if (create.options.contains(model::kTimelineSetting)) return base::ok();
  TRY_ASSIGN(const auto last, last_dropped(create.name));
  if (last) create.options[model::kTimelineSetting] = to_string(next(*last));
  return base::ok();
}

base::Status Timelines::prepare_copy(model::ops::CreateTable& create, model::Timeline source) {
  TRY_ASSIGN(const auto last, last_dropped(create.name));
  const auto timeline = next(std::max(source, last.value_or(source)));
  for (const auto& setting : {model::start_timeline(timeline), model::set_closed(true)})
    create.options[setting.name] = setting.value.value_or("");
  return base::ok();
}

base::Result<MapPtr> Timelines::current(const model::Metadata& table) {
  md_.loop().refresh_now();
  TRY_ASSIGN(auto map, wait_for<MapPtr>(md_.loop(), timeout_ + kMdAttempt,
                                        [&](const auto& done) { md_.get(table.name, {}, timeout_, done); }));
  if (map->dropped || map->table != table.table)
    return base::fail(base::Code::no_such_table, "table " + table.name + " was dropped");
  return map;
}

base::Result<MapPtr> Timelines::commit(const model::Metadata& table, const model::ops::SetOption& setting) {
  ChangeSpec spec;
  spec.table = table.name;
  spec.operations.emplace_back(setting);
  TRY(wait_for<model::MdChangeReply>(md_.loop(), timeout_ + kMdAttempt,
                                     [&](const auto& done) { md_.change(spec, timeout_, done); }));
  return current(table);
}

base::Result<MapPtr> Timelines::start(const model::Metadata& table, model::Timeline above) {
  TRY_ASSIGN(const auto map, current(table));
  return start_at(table, next(std::max(above, timeline_of(*map))));
}

base::Result<MapPtr> Timelines::start_at(const model::Metadata& table, model::Timeline timeline) {
  TRY_ASSIGN(auto map, current(table));
  if (!is_after(first_epoch(timeline), timeline_of(*map))) return map;
  return commit(table, model::start_timeline(timeline));
}

base::Result<uint64_t> Timelines::close(Client& client, const std::vector<MapPtr>& tables) {
  return set_access(client, tables, true);
}

base::Status Timelines::close_old_map(const model::Metadata& table) {
  if (starts_closed(table)) return base::ok();
  // A promotion would have started a timeline first.
  TRY_ASSIGN(const auto map, current(table));
  if (timeline_of(*map) != model::Timeline{}) return base::ok();
  const auto closed = Rebalancer(coord_, md_).commit(map->name, {model::set_closed(true)}, map->txnid);
  return closed || closed.error().code == base::Code::conflict ? base::ok() : base::fail(closed.error());
}

base::Status Timelines::open(Client& client, const std::vector<MapPtr>& tables) {
  TRY(set_access(client, tables, false));
  return base::ok();
}

// The map is closed for quorum tables too, because a forced recovery can lose the fence in a log.
base::Result<uint64_t> Timelines::set_access(Client& client, const std::vector<MapPtr>& tables, bool closed) {
  std::vector<MapPtr> logged;
  for (const auto& table : tables) {
    TRY_ASSIGN(auto map, current(*table));
    if (starts_closed(*map) != closed) {
      TRY_ASSIGN(map, commit(*table, model::set_closed(closed)));
    }
    if (map->replication == model::Replication::quorum) {
      logged.push_back(std::move(map));
      continue;
    }
    // A server waits for the map that a write names.
    TRY(wait_for<MapPtr>(md_.loop(), timeout_ + kMapTimeout,
                         [&](const auto& done) { client.with_map(map->name, map->txnseq, done); }));
  }
  if (logged.empty()) return model::initial_fence(true);
  TRY_ASSIGN(const auto mark, Marker(client).fence(logged, closed, timeout_));
  return mark.ranges.front().fence;
}

}  // namespace cantle::client
