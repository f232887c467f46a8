#include "cmd/partc-backup/archive/table_state.h"

#include <algorithm>
#include <set>

#include "cmd/partc-backup/archive/archive.h"
#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/redis/field_ttls.h"
#include "lib/redis/head.h"

namespace cantle::backup {

// Any page may belong to a selected Redis key, until the heads are known.
static bool selects_key(const TableState& state, std::string_view key) {
  return key.starts_with(state.prefix) || key == respgate::kScheduleStateKey ||
         (model::is_redis_tree_key(key) &&
          model::redis_format(state.manifest.table.options) == model::RedisFormat::paged);
}

base::Status TableState::for_each(const RecordSink& sink) const {
  const auto& mapping = model::key_mapping(manifest.table);
  const auto read = [this](const RecordSink& each) -> base::Status {
    return changes.empty() ? directory.verify(manifest, each) : directory.for_each(manifest, changes, each);
  };
  if (prefix.empty()) return read(sink);
  std::set<respgate::TreeId> trees;
  const auto note_tree = [&](const Record& record) {
    if (const auto key = mapping.user_key(record.key); key.starts_with(prefix))
      trees.insert(respgate::top_of_stored(key, record.value.value_or("")).tree);
    return base::ok();
  };
  if (model::redis_format(manifest.table.options) == model::RedisFormat::paged) TRY(read(note_tree));
  trees.erase(0);
  return read([&](const Record& record) {
    const auto key = mapping.user_key(record.key);
    // The selected hashes lose their entries in the schedule of field TTLs, so gateways must search for them.
    if (key == respgate::kScheduleStateKey && model::has_redis_field_ttls(manifest.table.options)) {
      auto unchecked = record;
      unchecked.value = respgate::kScheduleUnchecked;
      return sink(unchecked);
    }
    return key.starts_with(prefix) || trees.contains(respgate::tree_of_stored(key, "")) ? sink(record) : base::ok();
  });
}

base::Result<std::vector<TableState>> load_tables(const Archive& archive, const Segment& segment,
                                                  const std::vector<SegmentTable>& tables, const std::string& prefix) {
  std::vector<TableState> states;
  std::vector<const model::KeyMapping*> mappings;
  for (const auto& table : tables) {
    if (table.since < archive.oldest())
      // Pruning never removes what the newest instant needs.
      return base::fail(segment.number == archive.newest() ? base::Code::corrupt : base::Code::not_found,
                        "table " + table.name + ": " + archive.segment_path(table.since) +
                            " was pruned or is missing; choose another --at or --table from partc archive --list");
    TRY_ASSIGN(auto found, archive.base_of(table));
    TRY(found.directory.open_chain(found.manifest));
    found.manifest.table.options = table.options;
    found.manifest.standby = table.standby;
    mappings.push_back(&model::key_mapping(found.manifest.table));
    states.push_back(
        {std::move(found.directory), std::move(found.manifest), {}, segment.time_ms, prefix, !table.cursor.empty()});
  }
  std::vector<ChangeSet> changes(tables.size(), ChangeSet(storage::temporary_directory()));
  size_t memory = 0;
  const auto collect = [&](size_t i, const Record& record) -> base::Status {
    if (!selects_key(states[i], mappings[i]->user_key(record.key))) return base::ok();
    memory -= changes[i].memory();
    TRY(changes[i].add(record));
    memory += changes[i].memory();
    if (memory < kChangeMemory) return base::ok();
    auto& largest = *std::ranges::max_element(changes, {}, &ChangeSet::memory);
    memory -= largest.memory();
    return largest.spill();
  };
  TRY(archive.for_each_change(segment, tables, collect));
  for (size_t i = 0; i < states.size(); i++) {
    TRY_ASSIGN(states[i].changes, changes[i].files());
  }
  return states;
}

}  // namespace cantle::backup
