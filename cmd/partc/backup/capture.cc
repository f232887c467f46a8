#include "cmd/partc/backup/capture.h"

#include <algorithm>

#include "cmd/partc/backup/logic/positions.h"
#include "lib/io/loop.h"
#include "lib/model/fence.h"
#include "lib/model/restore_marker.h"

namespace cantle::backup {

// Short, because a scan that is in progress loses its snapshot if it is left idle.
constexpr base::Duration kCutWait = std::chrono::seconds(2);
constexpr base::Duration kTurnEvery = std::chrono::milliseconds(10);

Capture::Table& Capture::add(const client::MapPtr& map, const std::string& cursor) {
  auto feed = std::make_unique<Feed>(client_, map, cursor, directory_, [this] { limit_memory(); });
  return tables_.insert_or_assign(map->name, Table{std::move(feed)}).first->second;
}

base::Result<bool> Capture::follow(const client::MapPtr& map, base::Duration timeout) {
  if (map->replication == model::Replication::push) {
    const auto* added = &add(map, "");
    TRY(client::retry_transient(client_.loop(), timeout, [&] {
      return wait([&](const Table& table) { return &table != added || table.feed->caught_up(); });
    }));
    return false;
  }
  TRY_ASSIGN(const auto mark, marker_.take(client::mark_request({map}), timeout));
  add(map, proto::watch::format_cursor(proto::marks::cursor_at(mark, map->table)));
  return std::any_of(mark.ranges.begin(), mark.ranges.end(), [](const auto& r) { return model::is_closed(r.fence); });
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
  table.entry = std::move(entry);
}

void Capture::set_options(const model::Metadata& map) {
  const auto found = tables_.find(map.name);
  if (found == tables_.end() || !found->second.entry) return;
  (found->second.entry->options = map.options).erase(model::kRestoringOption);
}

void Capture::remove(const std::string& name) { tables_.erase(name); }

std::map<std::string, base::Error> Capture::remove_lost() {
  std::map<std::string, base::Error> lost;
  for (const auto& [name, table] : tables_)
    if (const auto& s = table.feed->status();
        !s && (s.error().code == base::Code::feed_lost || s.error().code == base::Code::no_such_table))
      lost.emplace(name, s.error());
  for (const auto& [name, error] : lost) remove(name);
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
  if (!pending_ms_) TRY(begin_cut());
  TRY(wait([](const Table& table) { return !table.cutting || table.feed->complete(); }));
  Cut cut{{.number = number, .id = client_.loop().random().u64(), .time_ms = *pending_ms_}, {}, taken_};
  pending_ms_.reset();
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

base::Status Capture::begin_cut() {
  const auto unordered = [](const Table& table) { return table.entry && !table.feed->ordered(); };
  for (auto& [name, table] : tables_)
    if (unordered(table) && table.feed->caught_up()) table.feed->catch_up();
  TRY(wait([&](const Table& table) { return !unordered(table) || table.feed->caught_up(); }));

  auto ordered = included_maps();
  std::erase_if(ordered, [](const auto& map) { return map->replication != model::Replication::quorum; });
  for (auto& [name, table] : tables_) table.feed->pause(true);
  const auto mark = marker_.attempt(client::mark_request(ordered));
  for (auto& [name, table] : tables_) {
    if (mark) table.cutting = table.entry;
    if (mark && table.entry)
      unordered(table) ? table.feed->end_now() : table.feed->end_at(proto::marks::cursor_at(*mark, table.entry->uuid));
    table.feed->pause(false);
  }
  TRY(mark);
  pending_ms_ = mark->time_ms;
  taken_ = client_.loop().refresh_now();
  return base::ok();
}

base::Status Capture::wait(const std::function<bool(const Table&)>& ready) {
  const auto late = [&] {
    return std::find_if(tables_.begin(), tables_.end(), [&](const auto& entry) { return !ready(entry.second); });
  };
  const auto failed = [&] {
    return std::find_if(tables_.begin(), tables_.end(), [](const auto& entry) { return !entry.second.feed->status(); });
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

void Capture::limit_memory() {
  size_t total = 0;
  Feed* largest = nullptr;
  for (const auto& [name, table] : tables_) {
    total += table.feed->memory();
    if (largest == nullptr || table.feed->memory() > largest->memory()) largest = table.feed.get();
  }
  if (largest != nullptr && total > kChangeMemory) largest->spill();
}

}  // namespace cantle::backup
