#include "cmd/partc/mirror/standby.h"

#include <algorithm>

#include "cmd/partc/backup/target.h"
#include "cmd/partc/mirror/table_sync.h"
#include "lib/client/rebalancer.h"
#include "lib/model/fence.h"

namespace cantle::mirror {

base::Result<backup::Segment> Standby::recover() {
  TRY_ASSIGN(const auto reader, directory_.segment(directory_.state().primary()));
  if (!reader) return backup::Segment{};
  auto segment = reader->segment();
  TRY_ASSIGN(const auto maps, still_fenced(segment));
  TRY_ASSIGN(const auto fence, site_.fence(maps, true, timeout_));
  for (const auto& map : maps) {
    targets_[map->name] = {map, fence};
    TRY(apply(map->name, [&](const backup::RecordSink& sink) {
      return reader->for_each_change(*reader->segment().find(map->name), sink);
    }));
  }
  for (auto& table : segment.tables)
    if (!targets_.contains(table.name)) table.cursor.clear();
  return segment;
}

base::Result<std::vector<client::MapPtr>> Standby::still_fenced(const backup::Segment& segment) {
  auto state = directory_.state();
  std::vector<client::MapPtr> maps;
  for (const auto& table : segment.tables) {
    TRY_ASSIGN(auto map, site_.find(table.name));
    if (map && map->table.view() == table.base_id && state.tables.contains(table.name))
      maps.push_back(std::move(map));
    else
      state.tables.erase(table.name);
  }
  if (!maps.empty()) {
    TRY_ASSIGN(const auto mark, client::Marker(site_.client()).take(client::mark_request(maps), timeout_));
    std::erase_if(maps, [&](const auto& map) {
      const auto open = [&](const auto& range) { return range.table == map->table && !model::is_closed(range.fence); };
      return std::any_of(mark.ranges.begin(), mark.ranges.end(), open) && state.tables.erase(map->name) != 0;
    });
  }
  TRY(directory_.save(std::move(state)));
  return maps;
}

bool Standby::needs_copy(const model::Metadata& map, const backup::SegmentTable* base) {
  if (map.replication == model::Replication::quorum) return base == nullptr;
  if (skipped_.insert(map.name).second)
    site_.tool().report(base::Code::invalid, "warning: push table " + map.name + " is not mirrored; use partc archive");
  return false;
}

// Creates the standby's table, or accepts one that is empty or that this mirror has written before.
base::Result<client::MapPtr> Standby::adopt(const model::Metadata& source) {
  auto& tool = site_.tool();
  client::Rebalancer cluster(tool.coordination(), tool.metadata());
  auto state = directory_.state();
  TRY_ASSIGN(auto map, site_.find(source.name));
  if (!map || !state.tables.contains(source.name)) {
    TRY_ASSIGN(const auto servers, cluster.servers());
    const auto usable = std::count_if(servers.begin(), servers.end(), [](const auto& s) { return s.receives(); });
    backup::RestoreFlags flags;
    if (!map) flags.replicas = replicas_ != 0 ? replicas_ : std::min(source.replicas, static_cast<uint32_t>(usable));
    backup::Manifest definition;
    backup::describe_table(source, definition);
    auto prepared = backup::prepare_target(tool, source.name, definition, flags, timeout_);
    if (!prepared && map && prepared.error().code == base::Code::exists)
      prepared.error().text = "the standby has other records under this name; drop its table";
    TRY(prepared);
    TRY_ASSIGN(map, cluster.map(source.name));
  }
  if (map->replication != source.replication || map->keyspace != source.keyspace ||
      &model::key_mapping(*map) != &model::key_mapping(source))
    return base::fail(base::Code::exists, "the standby's table has another keyspace or replication mode; drop it");
  state.tables.insert(source.name);
  TRY(directory_.save(std::move(state)));
  return map;
}

base::Result<backup::SegmentTable> Standby::copy(const client::MapPtr& map, const backup::Tick& tick) {
  TRY_ASSIGN(const auto target, adopt(*map));
  TRY_ASSIGN(const auto fence, site_.fence({target}, true, timeout_));
  client::BatchWriter writer(site_.client(), map->name, model::key_mapping(*map), timeout_, fence);
  TRY(sync_table(*primary_, site_.client(), *map, writer, timeout_, tick));
  targets_[map->name] = {target, fence};
  return backup::SegmentTable{.base_id = std::string(target->table.view())};
}

base::Status Standby::store(backup::Cut& cut) {
  TRY(backup::write_segment(directory_.segment_path(directory_.state().primary()), cut));
  for (size_t i = 0; i < cut.changes.size(); i++)
    TRY(apply(cut.segment.tables[i].name, std::bind_front(&backup::ChangeSet::for_each, &cut.changes[i])));
  return base::ok();
}

base::Status Standby::apply(const std::string& table,
                            const std::function<base::Status(const backup::RecordSink&)>& changes) {
  const auto& target = targets_.at(table);
  client::BatchWriter writer(site_.client(), table, model::key_mapping(*target.map), timeout_, target.fence);
  TRY(changes(std::bind_front(&client::BatchWriter::add, &writer)));
  return writer.finish();
}

}  // namespace cantle::mirror
