#include "cmd/partd/engine/index/reclaimer.h"

#include <algorithm>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/log/log_trash.h"
#include "cmd/partd/engine/log/retention.h"

namespace cantle::store {
namespace {

std::vector<model::TrashFiles> trash_files(Disk& disk, IndexFactory& indexes) {
  std::vector<model::TrashFiles> out;
  model::TrashFiles logs{"log", std::string(kTrashDir)};
  for (const auto& name : disk.list(kTrashDir).value_or(std::vector<std::string>{})) {
    if (!is_log_trash(name)) continue;
    logs.files++;
    if (const auto file = disk.open(logs.path + "/" + name, OpenMode::read)) logs.bytes += (*file)->size().value_or(0);
  }
  if (logs.files > 0) out.push_back(logs);
  if (const auto index = indexes.discarded(); !index.path.empty()) out.push_back({"index", index.path, 1, index.bytes});
  return out;
}

uint64_t count_segment_files(Disk& disk) {
  const auto names = disk.list(kJournalDir).value_or(std::vector<std::string>{});
  return std::ranges::count_if(names, [](const std::string& name) { return segment_of_name(name) != 0; });
}

}  // namespace

void Reclaimer::add_replica(model::TableUsage& usage, const TenureRow& row) const {
  usage.table = row.table;
  usage.replicas++;
  usage.expires_ms = std::max(usage.expires_ms, row.trash_until_ms);
  for (const auto& part : row.parts) {
    const auto extent = catalog_.extents().find(part.extent);
    if (extent == catalog_.extents().end()) continue;
    bool found = false;  // not until a split has reached the index
    for (const auto& piece : extent->second.pieces) {
      if (!part.interval.contains(piece.interval)) continue;
      found = true;
      usage.records += piece.counts.record_count;
      usage.tombstones += piece.counts.tombstone_count;
      usage.bytes += piece.counts.bytes;
      usage.exact = usage.exact && piece.counts.all;
    }
    usage.exact = usage.exact && found;
  }
}

model::SpaceReport Reclaimer::space_report(const IndexSpace& index) const {
  model::SpaceReport report;
  report.journal_hold = retention_.hold();
  report.retention_bytes = retention_.bytes_max();
  report.retention_ms = static_cast<uint64_t>(base::to_ms(env_.config.retention_time));
  report.free_page_bytes = model::allocated_free_bytes(index.file_bytes, index.allocated_bytes, index.free_bytes);
  for (const auto& reader : catalog_.index()->readers())
    if (health_.is_long_reader(reader)) report.long_readers.push_back(reader.other_process ? reader.pid : 0);
  report.clock_confirmed = health_.clock_confirmed();
  return report;
}

void Reclaimer::usage(std::function<void(const model::StorageUsage&)> done) {
  std::map<model::TableUuid, model::TableUsage> tables, trash;
  for (const auto& [partition, log] : catalog_.live()) add_replica(tables[log->row().table], log->row());
  for (const auto& [id, row] : catalog_.others())
    if (row.state != RowState::ended) add_replica((row.state == RowState::trash ? trash : tables)[row.table], row);
  const auto usage = std::make_shared<model::StorageUsage>();
  for (const auto& [uuid, table] : tables) usage->tables.push_back(table);
  for (const auto& [uuid, table] : trash) usage->trash.push_back(table);
  const auto index = catalog_.index()->space(true).value_or(health_.index_space());
  usage->index_disk_bytes = index.allocated_bytes;
  usage->space = space_report(index);
  usage->checksummed = catalog_.index()->health().checksummed;
  usage->freeing = freeing();
  usage->compacting = compaction_wanted_ || compacting_;
  usage->compact_error = compact_error_;
  env_.executor.run(
      Lane::background,
      [usage, &disk = env_.disk, &indexes = env_.indexes, segment_bytes = env_.config.segment_bytes] {
        usage->files = trash_files(disk, indexes);
        usage->space->journal_bytes = count_segment_files(disk) * segment_bytes;
      },
      env_.lifetime.guard([usage, done = std::move(done)] { done(*usage); }));
}

void Reclaimer::purge_trash(const model::TableUuid& table, Done done) {
  if (health_.failed() || health_.closing())
    return env_.executor.defer(
        env_.lifetime.guard([done] { done(base::fail(base::Code::unavailable, "the server is stopping")); }));
  retention_.expire_trash(true, table);
  if (table.none()) log_trash_.expire_cut_offs(true);
  const auto result = std::make_shared<base::Status>(base::ok());
  auto task = [result, table, &indexes = env_.indexes] {
    if (table.none()) *result = indexes.purge_discarded();
  };
  env_.executor.run(Lane::background, task, env_.lifetime.guard([result, done = std::move(done)] { done(*result); }));
}

bool Reclaimer::freeing() const {
  for (const auto& [extent, row] : catalog_.extents())
    if (std::any_of(row.pieces.begin(), row.pieces.end(), std::mem_fn(&Piece::freeing))) return true;
  return false;
}

bool Reclaimer::compaction_helps() const {
  const base::Duration pause = std::chrono::seconds(compact_error_.empty() ? 2 : 60);
  return health_.wants_space() && !health_.map_full() && health_.reusable_bytes() > health_.index_reserve() / 8 &&
         env_.clock.now() >= compacted_at_ + pause;
}

// LMDB reuses its oldest free pages first, so overwrites refill every hole of an earlier compaction even if the data
// does not grow. Pages that ended snapshots have left behind would stay allocated too.
bool Reclaimer::has_grown() {
  constexpr uint64_t kCompactedGrowthMin = uint64_t{4} << 20;
  const uint64_t allocated = health_.index_space().allocated_bytes;
  allocated_min_ = std::min(allocated_min_, allocated);
  const uint64_t growth = allocated - allocated_min_;
  return !health_.wants_space() && growth > std::max(kCompactedGrowthMin, (health_.index_room() + growth) / 4);
}

void Reclaimer::tick() {
  if (compacting_) return;
  // Freeing cannot finish while the index has no room to grow.
  if (compaction_wanted_ && (!freeing() || health_.index_full()))
    compaction_wanted_ = false;
  else if (!has_grown() && !compaction_helps())
    return;
  allocated_min_ = UINT64_MAX;
  compacting_ = true;
  compact_step(std::make_shared<Compaction>());
}

void Reclaimer::compact_step(const std::shared_ptr<Compaction>& progress) {
  if (health_.failed() || health_.closing()) return;
  const auto finished = std::make_shared<base::Result<bool>>(false);
  auto stepped = [this, progress, finished] {
    if (*finished && !**finished) return compact_step(progress);
    compacting_ = false;
    compacted_at_ = env_.clock.now();
    compact_error_ = *finished ? "" : finished->error().text;
    if (!*finished && finished->error().code == base::Code::io_error) health_.fail(finished->error());
  };
  env_.executor.run(
      Lane::apply, [index = catalog_.index(), progress, finished] { *finished = index->compact(*progress); },
      env_.lifetime.guard(std::move(stepped)));
}

}  // namespace cantle::store
