#include "cmd/partc-backup/backup/capture.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include "cmd/partc-backup/backup/logic/omission.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/fence.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/restore_marker.h"
#include "lib/common/model/timeline.h"
#include "lib/control/changes/logic/positions.h"
#include "lib/control/cluster/rebalancer.h"

namespace cantle::backup {

// Short, because a scan that is in progress loses its snapshot if it is left idle.
constexpr base::Duration kCutWait = std::chrono::seconds(2);
constexpr base::Duration kTurnEvery = std::chrono::milliseconds(10);
constexpr base::Duration kMirrorWait = std::chrono::seconds(5);
constexpr int kMarksPerCut = 3;
// With more tables, the feeds poll, because each waiting watch costs a server some time at every tick.
constexpr size_t kWaitingFeedsMax = 256;

static bool ends_feed(const base::Error& error) {
  return error.code == base::Code::feed_lost || error.code == base::Code::no_such_table;
}

base::Result<Cut> Capture::read_all(partc::Tool& tool, std::vector<std::string> tables, base::Duration timeout,
                                    const ReadTable& read) {
  select(tool, std::move(tables));
  TRY(client::retry_transient(tool.loop(), timeout, [this] { return refresh(); }));
  const auto copy = [&](const client::MapPtr& map) -> base::Status {
    const bool quorum = map->replication == model::Replication::quorum;
    if (quorum) TRY(follow(map, timeout));
    TRY(read(map));
    quorum ? include(map->name, {}) : omit(map->table, omission::kPush);
    return base::ok();
  };
  std::set<model::TableUuid> lost_before;
  std::optional<Cut> result;
  for (int round = 0; round < kCopyRoundsMax && !result; round++) {
    for (const auto& name : missing()) TRY(with_table(name, copy));
    TRY(client::retry_transient(tool.loop(), timeout, [&]() -> base::Status {
      for (const auto& [table, error] : remove_lost())
        if (!lost_before.insert(table).second) return base::fail(error);
      if (!missing().empty()) return base::ok();
      TRY_ASSIGN(result, cut(0));
      return base::ok();
    }));
  }
  if (!result) return base::fail(base::Code::unavailable, "tables are created faster than they can be read; retry");
  std::erase_if(result->segment.omitted, [](const auto& table) { return table.second == omission::kPush; });
  return std::move(*result);
}

void Capture::select(partc::Tool& tool, std::vector<std::string> tables) {
  tool_ = &tool;
  selected_ = std::move(tables);
}

base::Status Capture::refresh() {
  TRY_ASSIGN(auto all, partc::read_catalog(*tool_, kCutWait));
  listed_.clear();
  unselected_.clear();
  std::set<model::TableUuid> usable;
  for (auto& [name, config] : all) {
    if (!selected_.empty() && !std::ranges::contains(selected_, name)) {
      unselected_.push_back(name);
      continue;
    }
    if (!config.options.contains(model::kRestoringOption)) usable.insert(config.table_uuid);
    listed_.emplace(name, std::move(config));
  }
  std::erase_if(omitted_, [&](const auto& table) { return !usable.contains(table.first); });
  if (std::erase_if(tables_, [&](const auto& table) { return !usable.contains(table.second.feed->map()->table); }) != 0)
    cancel_cut();
  return base::ok();
}

std::vector<std::string> Capture::missing() const {
  std::vector<std::string> names;
  for (const auto& [name, config] : listed_)
    if (included(name) == nullptr && !omits(config.table_uuid) && !config.options.contains(model::kRestoringOption))
      names.push_back(name);
  return names;
}

base::Status Capture::with_table(const std::string& name, const ReadTable& use) {
  const auto current = [&] {
    const auto found = listed_.find(name);
    const bool usable = found != listed_.end() && !found->second.options.contains(model::kRestoringOption);
    return usable ? found->second.table_uuid : model::TableUuid{};
  };
  const auto uuid = current();
  if (uuid.none()) return base::ok();
  client_.loop().refresh_now();
  const auto map = client::Rebalancer(tool_->coordination(), tool_->metadata()).map(name);
  if (map && (*map)->table != uuid) return refresh();
  auto status = map.and_then(use);
  return !status && refresh() && current() != uuid ? base::ok() : status;
}

Capture::Table& Capture::add(const client::MapPtr& map, const std::string& cursor) {
  auto feed = std::make_unique<Feed>(client_, map, cursor, directory_, [this] { limit_memory(); });
  if (feed->ordered() && listed_.size() > kWaitingFeedsMax) feed->poll_slowly();
  return tables_.insert_or_assign(map->name, Table{std::move(feed)}).first->second;
}

base::Status Capture::follow(const client::MapPtr& map, base::Duration timeout) {
  if (map->replication == model::Replication::push) {
    const auto* added = &add(map, "");
    return client::retry_transient(client_.loop(), timeout, [&] {
      return wait([&](const Table& table) { return &table != added || table.feed->caught_up(); });
    });
  }
  TRY_ASSIGN(const auto mark, partc::mark_table(*tool_, client_, map, timeout));
  add(map, proto::watch::format_cursor(proto::marks::cursor_at(mark, map->table)));
  return base::ok();
}

void Capture::resume(const client::MapPtr& map, SegmentTable entry) {
  entry.continues = true;
  entry.bytes = entry.crc = 0;
  auto& table = add(map, entry.cursor);
  table.entry = std::move(entry);
}

void Capture::include(const std::string& name, SegmentTable entry) {
  const auto found = tables_.find(name);
  if (found == tables_.end()) return;
  auto& table = found->second;
  entry.name = name;
  entry.uuid = table.feed->map()->table;
  entry.continues = table.entry && table.entry->continues;
  omitted_.erase(entry.uuid);
  table.entry = std::move(entry);
}

void Capture::remove(const std::string& name) {
  if (const auto node = tables_.extract(name); node && node.mapped().cutting) cancel_cut();
}

std::map<model::TableUuid, base::Error> Capture::remove_lost() {
  std::map<model::TableUuid, base::Error> lost;
  for (const auto& [name, table] : tables_)
    if (const auto& status = table.feed->status(); !status && ends_feed(status.error()))
      lost.emplace(table.feed->map()->table, status.error());
  std::erase_if(tables_, [&](const auto& table) { return lost.contains(table.second.feed->map()->table); });
  if (!lost.empty()) cancel_cut();
  return lost;
}

const SegmentTable* Capture::included(const std::string& name) const {
  const auto found = tables_.find(name);
  return found == tables_.end() || !found->second.entry ? nullptr : &*found->second.entry;
}

std::vector<client::MapPtr> Capture::included_maps() const {
  std::vector<client::MapPtr> maps;
  for (const auto& [name, table] : tables_)
    if (table.entry) maps.push_back(table.feed->map());
  return maps;
}

base::Result<Cut> Capture::cut(uint64_t number) {
  auto status = try_cut();
  // A dropped table fails a mark.
  if (const auto followed = tables_.size(); !status && refresh() && tables_.size() != followed) status = try_cut();
  if (!status && ends_feed(status.error())) return base::fail(base::Code::unavailable, status.error().text);
  TRY(status);
  Cut cut{*std::exchange(pending_, std::nullopt), {}, taken_};
  cut.segment.number = number;
  cut.segment.id = client_.loop().random().u64();
  for (auto& [name, table] : tables_) {
    if (!table.cutting) continue;
    auto& entry = cut.segment.tables.emplace_back(*std::exchange(table.cutting, std::nullopt));
    auto batch = table.feed->take();
    entry.cursor = std::move(batch.cursor);
    if (!entry.continues) entry.since = table.entry->since = number;
    table.entry->continues = true;
    cut.changes.push_back(std::move(batch.changes));
  }
  return cut;
}

void Capture::cancel_cut() {
  pending_.reset();
  for (auto& [name, table] : tables_)
    if (std::exchange(table.cutting, std::nullopt)) table.feed->cancel_end();
}

base::Status Capture::try_cut() {
  if (!pending_) TRY(begin_cut());
  return wait([](const Table& table) { return !table.cutting || table.feed->complete(); });
}

base::Status Capture::require_all() const {
  const auto names = missing();
  return names.empty() ? base::ok() : base::fail(base::Code::unavailable, "table " + names[0] + " is not copied yet");
}

// Waits briefly for a standby's mirror to reach an instant. After that, the state is stored as inconsistent.
static base::Result<model::Mark> mark_instant(client::Marker& marker, io::Loop& loop,
                                              const model::MarkRequest& request) {
  base::Result<model::Mark> mark;
  (void)client::retry_transient(loop, kMirrorWait, [&]() -> base::Status {
    mark = marker.attempt(request);
    if (!mark || std::ranges::none_of(mark->ranges, model::is_between_instants, &model::MarkRange::fence))
      return base::ok();
    return base::fail(model::between_instants_error(base::Code::unavailable));
  });
  return mark;
}

// The list of tables is read after the mark, so it has every table that a write before the mark can have touched.
// Options that are equal before and after the mark are those of its instant.
base::Result<model::Mark> Capture::take_mark() {
  for (int attempts = kMarksPerCut; attempts > 0; attempts--) {
    auto ordered = included_maps();
    std::erase_if(ordered, [](const auto& map) { return map->replication != model::Replication::quorum; });
    const auto before = listed_;
    TRY_ASSIGN(auto mark, mark_instant(marker_, client_.loop(), client::mark_request(ordered)));
    taken_ = client_.loop().refresh_now();
    TRY(refresh());
    TRY(require_all());
    const auto unchanged = [&](const auto& map) {
      return included(map->name) != nullptr && listed_.at(map->name).options == before.at(map->name).options;
    };
    if (std::ranges::all_of(ordered, unchanged)) return mark;
  }
  return base::fail(base::Code::unavailable, "tables are being dropped or altered");
}

base::Status Capture::begin_cut() {
  TRY(require_all());
  const auto unordered = [](const Table& table) { return table.entry && !table.feed->ordered(); };
  for (auto& [name, table] : tables_)
    if (unordered(table) && table.feed->caught_up()) table.feed->catch_up();
  TRY(wait([&](const Table& table) { return !unordered(table) || table.feed->caught_up(); }));

  for (auto& [name, table] : tables_) table.feed->pause(true);
  const auto mark = take_mark();
  for (auto& [name, table] : tables_) {
    if (mark && table.entry) {
      auto& entry = *table.entry;
      const auto marked = partc::marked_state(*mark, entry.uuid);
      entry.options = listed_.at(name).options;
      if (model::redis_format(entry.options) == model::RedisFormat::paged) table.feed->omit_messages();
      entry.timeline = unordered(table) ? model::timeline_of(*table.feed->map()).value : marked.timeline.value;
      entry.standby = marked.partial;
      table.cutting = entry;
      unordered(table) ? table.feed->end_now() : table.feed->end_at(*mark);
    }
    table.feed->pause(false);
  }
  TRY_ASSIGN(mark_, mark);
  auto& segment = pending_.emplace();
  segment.time_ms = mark->time_ms;
  segment.cluster = tool_->cluster_uuid();
  for (const auto& [name, config] : listed_)
    if (included(name) == nullptr)
      segment.omitted[name] = omits(config.table_uuid) ? omitted_.at(config.table_uuid) : omission::kRestoring;
  return base::ok();
}

base::Status Capture::wait(const std::function<bool(const Table&)>& ready) {
  const auto late = [&] {
    return std::find_if(tables_.begin(), tables_.end(), [&](const auto& entry) { return !ready(entry.second); });
  };
  const auto failed = [&] {
    return std::find_if(tables_.begin(), tables_.end(),
                        [&](const auto& entry) { return !ready(entry.second) && !entry.second.feed->status(); });
  };
  client_.loop().refresh_now();
  client_.loop().run_for(kCutWait, [&] { return late() == tables_.end() || failed() != tables_.end(); });
  if (const auto table = failed(); table != tables_.end()) return table->second.feed->status();
  if (const auto table = late(); table != tables_.end())
    return base::fail(base::Code::unavailable, "still reading the changes of table " + table->first);
  return base::ok();
}

base::Status Capture::tick() {
  auto& loop = client_.loop();
  if (loop.refresh_now() < turn_at_) return base::ok();
  const auto turned = std::make_shared<bool>(false);
  loop.post([turned] { *turned = true; });
  loop.run_for(kCutWait, [&] { return *turned; });
  turn_at_ = loop.refresh_now() + kTurnEvery;
  return base::ok();
}

void Capture::limit_staging() {
  std::error_code unknown;
  if (const auto space = std::filesystem::space(directory_, unknown); !unknown) staging_max_ = space.available / 3;
}

base::Status Capture::staging_status(const std::string& name) const {
  if (const auto found = tables_.find(name); found == tables_.end() || !found->second.feed->dropped())
    return base::ok();
  return base::fail(base::Code::too_large,
                    "the writes during the backup need more than " + std::to_string(staging_max_ >> 20) +
                        " MiB of temporary files, a third of the free space in " + directory_ +
                        "; free space there or wait for fewer writes, and repeat the command to resume");
}

void Capture::limit_memory() {
  size_t total = 0;
  Feed* largest = nullptr;
  for (const auto& [name, table] : tables_) {
    total += table.feed->memory();
    if (largest == nullptr || table.feed->memory() > largest->memory()) largest = table.feed.get();
  }
  if (staging_max_ != UINT64_MAX) limit_files();
  if (largest != nullptr && total > kChangeMemory) largest->spill();
  if (staging_max_ != UINT64_MAX && largest != nullptr && !largest->status()) limit_files();
}

// Changes in memory count too, because they can be spilled at any time.
void Capture::limit_files() {
  const auto size = [](const Feed& feed) { return feed.memory() + feed.file_bytes(); };
  uint64_t staged = 0, largest = 0;
  for (const auto& [name, table] : tables_) {
    staged += size(*table.feed);
    largest = std::max<uint64_t>(largest, size(*table.feed));
  }
  for (const auto& [name, table] : tables_) {
    auto& feed = *table.feed;
    const bool full = feed.status() ? staged > staging_max_ && size(feed) == largest
                                    : feed.status().error().code == base::Code::no_space;
    if (!full) continue;
    feed.drop();
    staging_status_ = staging_status(name);
    tool_->report(base::Code::too_large, "warning: the writes to table " + name + " during the backup do not fit in " +
                                             directory_ + "; from now on, only the servers' journals keep them");
  }
}

}  // namespace cantle::backup
