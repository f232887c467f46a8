#include "cmd/partd/engine/index/readers.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/index/record_cache.h"
#include "cmd/partd/engine/superblock.h"
#include "lib/common/base/footprint.h"
#include "lib/store/index/content.h"
#include "lib/store/index/runs/run_list.h"
#include "lib/store/index/scan.h"

namespace cantle::store {

using base::Code;
using base::ok;

namespace {

// Reads under way on read threads: each holds one of the index's slots for readers (512 for all processes).
constexpr size_t kReadsMax = 64;
constexpr size_t kScannedBytesMax = size_t{8} << 20;
constexpr size_t kPartitionsPerSearch = 256;  // checked for recent deletes in one tick

// In LoadedRows::packed, the key and the row follow.
struct PackedRowHead {
  uint32_t key_size, row_size;
  bool present;
};

const Part* part_of(const TenureRow& row, std::string_view key) {
  for (const auto& part : row.parts)
    if (part.interval.contains(key)) return &part;
  return nullptr;
}

}  // namespace

void LoadedRows::pack(std::string_view key, std::optional<std::string_view> row) {
  const auto bytes = row.value_or("");
  const PackedRowHead head{static_cast<uint32_t>(key.size()), static_cast<uint32_t>(bytes.size()), row.has_value()};
  packed.append(reinterpret_cast<const char*>(&head), sizeof head).append(key).append(bytes);
}

bool Readers::use_loaded(LoadedRows& rows) {
  base::Footprint::prefetch(rows.packed.data(), rows.packed.size());  // another CPU has written them
  const auto reader = turn_reader();
  if (!reader || !rows.snapshot || rows.snapshot != (*reader)->snapshot_id()) return false;
  for (std::string_view rest = loaded_rows_.emplace_back(std::exchange(rows.packed, {})); !rest.empty();) {
    PackedRowHead head{};
    std::memcpy(&head, rest.data(), sizeof head);
    auto& row = loaded_[rest.substr(sizeof head, head.key_size)];
    if (head.present) row = rest.substr(sizeof head + head.key_size, head.row_size);
    rest.remove_prefix(sizeof head + head.key_size + head.row_size);
  }
  return true;
}

base::Result<std::optional<std::string_view>> Readers::stored_row(Reader& reader, std::string_view key) const {
  if (const auto row = loaded_.find(key); row != loaded_.end()) return row->second;
  return reader.get(Db::records, key);
}

base::Result<std::optional<Found>> Readers::get(const model::PartitionId& partition, std::string_view key) {
  TRY_ASSIGN(const Log* log, catalog_.readable(partition));
  const Part* part = key.size() > model::kRoutingKeyMax ? nullptr : part_of(log->row(), key);
  if (part == nullptr) return base::fail(Code::invalid, "the key is outside the partition");
  reads_++;
  if (std::optional<Found> found; find_cached(part->extent, key, found)) return found;
  const Held held = memtable_.overlay().find(part->extent, key);
  if (held.entry != nullptr && held.newest) return found_in(*held.entry);
  const bool cacheable = held.entry == nullptr && ingesting_ == 0 && !turn_stale_;
  if (cacheable) cache_.count_miss();
  TRY_ASSIGN(Reader * reader, turn_reader());
  RecordKey keys(part->extent);
  TRY_ASSIGN(const auto bytes, stored_row(*reader, keys.of(key)));
  if (!bytes && cacheable) cache_.add_absent(part->extent, key);
  if (!bytes && held.entry == nullptr) return std::nullopt;
  if (!bytes) return found_in(*held.entry);
  TRY_ASSIGN(const auto row, decode_stored(*bytes));
  if (held.entry != nullptr && held.entry->version >= row.version) return found_in(*held.entry);
  Found found{row.deleted, row.version, row.tail, row.flags, row.expires_ms};
  if (row.in_pieces || row.compressed) {
    TRY_ASSIGN(found.value, value_of(*reader, keys, {key, row}, value_));
    turn_bytes_ += found.value.size();
  }
  if (cacheable && !row.in_pieces) cache_.add(part->extent, key, found);
  return found;
}

void Readers::prefetch(const model::PartitionId& partition, std::span<const std::string_view> keys) {
  const Log* log = keys.size() > 1 ? catalog_.find_log(partition) : nullptr;
  if (log == nullptr) return;
  for (const auto pass : {RecordCache::Pass::set, RecordCache::Pass::record})
    for (const auto key : keys)
      if (const Part* part = part_of(log->row(), key)) cache_.prefetch(part->extent, key, pass);
}

bool Readers::needs_disk(const model::PartitionId& partition, std::string_view key) {
  const Log* log = catalog_.index()->cold() ? catalog_.find_log(partition) : nullptr;
  const Part* part = log == nullptr || key.size() > model::kRoutingKeyMax ? nullptr : part_of(log->row(), key);
  if (part == nullptr || cache_.contains(part->extent, key)) return false;
  if (const Held held = memtable_.overlay().find(part->extent, key); held.entry != nullptr && held.newest) return false;
  RecordKey keys(part->extent);
  // resident() would give the same answer, but needs a snapshot.
  if (const auto list = turn_open_ ? nullptr : catalog_.index()->runs(); list && list->covers(keys.of(key)))
    return true;
  const auto reader = turn_reader();
  if (!reader) return false;
  if (!(*reader)->resident(Db::records, keys.of(key))) return true;
  const auto bytes = (*reader)->get(Db::records, keys.of(key));
  return bytes && *bytes && decode_stored(**bytes).value_or(StoredRow{}).in_pieces;
}

base::Result<ScanEnd> Readers::scan(const model::PartitionId& partition, const ScanRange& range, const Each& each) {
  TRY_ASSIGN(const Log* log, catalog_.readable(partition));
  TRY_ASSIGN(Reader * reader, turn_reader());
  reads_++;
  std::vector<TombstoneRun> found;
  TRY_ASSIGN(auto end, merge(*reader, plan_for(*log, range), each, found));
  if (!turn_stale_) memtable_.tombstone_runs().add(found);
  scanned_rows_ += end.examined;
  end.at = log->seen();
  return end;
}

ScanPlan Readers::plan_for(const Log& log, const ScanRange& range) {
  auto plan = plan_scan(log.row().parts, range);
  if (ingesting_ == 0) skip_tombstones(plan, [this](auto extent) { return memtable_.tombstone_runs().view(extent); });
  collect(plan, memtable_.overlay());
  return plan;
}

void Readers::tick() {
  // Only a new snapshot finds out that the index is warm again, and cached gets take none.
  if (catalog_.index()->cold()) (void)turn_reader();
  find_tombstone_runs();
  memtable_.range_counts().expire(env_.clock.now());
  memtable_.recent_deletes().prune([this](const auto& partition) { return catalog_.find_log(partition) != nullptr; });
}

// While deletes go on, a partition is searched once per kRunTombstonesMin of them at most. One more search follows,
// because the last few deletes of a mass delete can join many runs.
void Readers::find_tombstone_runs() {
  if (searching_ || ingesting_ != 0 || reads_under_way_ >= kReadsMax) return;
  auto& all = memtable_.deletes();
  auto it = all.upper_bound(searched_);
  for (size_t left = std::min(all.size(), kPartitionsPerSearch); left > 0; left--) {
    if (it == all.end()) it = all.begin();
    searched_ = it->first;
    const auto log = catalog_.readable(searched_);
    auto& deletes = it->second;
    if (log && (deletes.count >= kRunTombstonesMin || (deletes.count != 0 && deletes.in_bulk))) {
      deletes.in_bulk = std::exchange(deletes.count, 0) >= kRunTombstonesMin;
      return search_around(**log, deletes.key);
    }
    it = log ? std::next(it) : all.erase(it);
  }
}

void Readers::search_around(const Log& log, const std::string& key) {
  struct Work {
    std::vector<ScanPlan> plans;
    std::shared_ptr<Index> index;  // outlives the reader
    std::shared_ptr<Reader> reader;
    std::vector<TombstoneRun> found;
  };
  auto reader = pooled_reader();
  if (!reader) return;
  auto work = std::make_shared<Work>(Work{{}, catalog_.index(), std::move(*reader), {}});
  for (const bool reverse : {false, true}) {
    ScanRange range;
    (reverse ? range.to : range.from) = reverse ? key + '\0' : key;
    range.reverse = reverse;
    range.records_max = 1;
    range.bytes_max = SIZE_MAX;
    work->plans.push_back(plan_for(log, range));
  }
  searching_ = true;
  memtable_.tombstone_runs().begin_scan();
  const auto task = [work] {
    const auto stop = [](std::string_view, const Found&) { return false; };
    for (const auto& plan : work->plans)
      if (!merge(*work->reader, plan, stop, work->found)) work->found.clear();
    work->reader->reset();
  };
  env_.executor.run(Lane::read, task, env_.lifetime.guard([this, work] {
    searching_ = false;
    work->plans.clear();
    memtable_.tombstone_runs().end_scan(work->found);
    give_back(std::move(work->reader));
  }));
}

base::Result<std::vector<uint32_t>> Readers::lacking(const model::PartitionId& partition,
                                                     const std::vector<Offer>& offers) {
  TRY_ASSIGN(const Log* log, catalog_.readable(partition));
  TRY_ASSIGN(Reader * reader, turn_reader());
  std::vector<uint32_t> out;
  for (uint32_t i = 0; i < offers.size(); i++) {
    const auto& offer = offers[i];
    const Part* part =
        offer.key.empty() || offer.key.size() > model::kRoutingKeyMax ? nullptr : part_of(log->row(), offer.key);
    if (part == nullptr) return base::fail(Code::invalid, "an offered key is outside the partition");
    const Held held = memtable_.overlay().find(part->extent, offer.key);
    if (held.entry != nullptr && held.entry->version >= offer.version) continue;
    RecordKey keys(part->extent);
    TRY_ASSIGN(const auto version, read_version(*reader, keys, offer.key));
    if (!version || *version < offer.version) out.push_back(i);
  }
  return out;
}

Readers::Size Readers::size(const model::PartitionId& partition) {
  Size size;
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr) return size;
  for (const auto& part : log->row().parts) {
    bool exact = false;
    if (const auto it = catalog_.extents().find(part.extent); it != catalog_.extents().end())
      for (const auto& piece : it->second.pieces) {
        if (piece.partition != partition || piece.assignment != log->row().assignment ||
            piece.interval != part.interval)
          continue;
        exact = piece.counts.all;
        if (!exact) break;
        size.bytes += piece.counts.bytes;
        size.records += piece.counts.record_count;
      }
    if (exact) continue;
    size.exact = false;
    auto reader = turn_reader();
    if (!reader) continue;
    if (auto bytes = estimate_bytes(**reader, part)) size.bytes += *bytes;
  }
  return size;
}

base::Result<std::optional<Found>> Readers::found_in(const Entry& e) {
  if (!e.left) {
    std::string unused;
    return Found{e.deleted, e.version, *e.value(unused), e.flags, e.expires_ms()};
  }
  TRY(turn_reader());  // so that end_turn() resets turn_bytes_
  auto value = e.value(value_);
  turn_bytes_ += e.value_size;
  if (value) return Found{e.deleted, e.version, *value, e.flags, e.expires_ms()};
  // What was durable is not there any more: recovery finds out what is, and the other replicas have the rest (S62).
  superblock_.fail_damaged(value.error());
  return base::fail(std::move(value).error());
}

// The view ends with the turn, as a reader's do.
bool Readers::find_cached(model::ExtentId extent, std::string_view key, std::optional<Found>& found) {
  const bool first = !cache_.viewed();
  if (!cache_.lookup(extent, key, found)) return false;
  if (first) env_.executor.defer(env_.lifetime.guard([this] { cache_.let_go(); }));
  return true;
}

base::Result<Reader*> Readers::turn_reader() {
  if (!turn_open_) {
    TRY(turn_->renew());
    turn_open_ = true;
    env_.executor.defer(env_.lifetime.guard([this] { end_turn(); }));
  }
  return turn_.get();
}

void Readers::end_turn() {
  turn_->reset();
  turn_open_ = turn_stale_ = false;
  loaded_rows_.clear();
  turn_bytes_ = 0;
  loaded_.clear();
}

void Readers::open_reader() { turn_ = catalog_.index()->reader(); }

void Readers::end_ingest() {
  memtable_.range_counts().clear();
  ingesting_--;
  turn_stale_ = turn_open_;
}

void Readers::begin_ingest() {
  memtable_.distrust();
  cache_.clear();
  ingesting_++;
}

void Readers::read_async(std::function<void()> begin) {
  if (reads_under_way_ < kReadsMax && reads_waiting_.empty()) return begin();
  reads_waiting_.push_back(std::move(begin));
}

struct Readers::Scan {
  model::PartitionId partition;
  std::function<void(base::Result<ScanRows>)> done;
  ScanPlan plan{};
  std::shared_ptr<Reader> reader{};
  model::Lsn at{};
  std::optional<base::Result<ScanRows>> rows{};
  size_t bytes = 0;
  std::vector<TombstoneRun> found{};

  void read() {
    ScanRows page;
    const auto each = [&](std::string_view key, const Found& f) {
      page.rows.push_back({std::string(key), {f.deleted, f.version, std::string(f.value), f.flags, f.expires_ms}});
      bytes += sizeof page.rows.back() + key.size() + f.value.size();
      return true;
    };
    rows = merge(*reader, plan, each, found).transform([&](ScanEnd end) {
      page.end = std::move(end);
      page.end.at = at;
      return std::move(page);
    });
    reader->reset();
  }
};

void Readers::scan_async(const model::PartitionId& partition, const ScanRange& range,
                         std::function<void(base::Result<ScanRows>)> done) {
  read_async(
      [this, partition, range, done = std::move(done)]() mutable { begin_scan(partition, range, std::move(done)); });
}

void Readers::begin_scan(const model::PartitionId& partition, const ScanRange& range,
                         std::function<void(base::Result<ScanRows>)> done) {
  const auto scan = std::make_shared<Scan>(Scan{partition, std::move(done)});
  const auto prepare = [&]() -> base::Status {
    TRY_ASSIGN(const Log* log, catalog_.readable(partition));
    TRY_ASSIGN(scan->reader, pooled_reader());
    scan->plan = plan_for(*log, range);
    scan->at = log->seen();
    return ok();
  };
  const auto prepared = prepare();
  if (prepared) return run_scan(scan);
  env_.executor.defer(env_.lifetime.guard([scan, e = prepared.error()] { scan->done(base::fail(e)); }));
}

// The size of a page is not known in advance. While too much waits for the loop, a scan goes back there unread, which
// puts it after those pages.
void Readers::run_scan(const std::shared_ptr<Scan>& scan) {
  const auto task = [scan, scanned = scanned_bytes_] {
    if (*scanned >= kScannedBytesMax) return;
    scan->read();
    *scanned += scan->bytes;
  };
  env_.executor.run(Lane::read, task, env_.lifetime.guard([this, scan] {
    if (!scan->rows) return run_scan(scan);
    *scanned_bytes_ -= scan->bytes;
    if (const auto& rows = *scan->rows) scanned_rows_ += rows->end.examined;
    give_back(std::move(scan->reader));
    scan->plan = {};
    // Records may have been written meanwhile, so the run has to be searched again.
    if (!scan->found.empty())
      memtable_.deletes()[scan->partition] = {kRunTombstonesMin, scan->found.front().keys.begin};
    std::exchange(scan->done, nullptr)(std::move(*scan->rows));
  }));
}

void Readers::sample(const model::PartitionId& partition, uint32_t n,
                     std::function<void(base::Result<std::vector<std::string>>)> done) {
  read_async([this, partition, n, done = std::move(done)]() mutable { begin_sample(partition, n, std::move(done)); });
}

void Readers::begin_sample(const model::PartitionId& partition, uint32_t n,
                           std::function<void(base::Result<std::vector<std::string>>)> done) {
  struct Work {
    std::vector<Part> parts;
    std::shared_ptr<Reader> reader;
    base::Result<std::vector<std::string>> keys = std::vector<std::string>();
  };
  auto work = std::make_shared<Work>();
  const auto prepare = [&]() -> base::Status {
    TRY_ASSIGN(const Log* log, catalog_.readable(partition));
    work->parts = log->row().parts;
    TRY_ASSIGN(work->reader, pooled_reader());
    return ok();
  };
  if (auto s = prepare(); !s)
    return env_.executor.defer(env_.lifetime.guard([done = std::move(done), e = s.error()] { done(base::fail(e)); }));
  env_.executor.run(
      Lane::read,
      [work, n] {
        work->keys = sample_parts(*work->reader, work->parts, n);
        work->reader->reset();
      },
      env_.lifetime.guard([this, work, done = std::move(done)] {
        give_back(std::move(work->reader));
        done(std::move(work->keys));
      }));
}

base::Result<std::shared_ptr<Reader>> Readers::pooled_reader() {
  std::shared_ptr<Reader> reader;
  if (pool_.empty()) {
    reader = catalog_.index()->reader();
  } else {
    reader = std::move(pool_.back());
    pool_.pop_back();
  }
  TRY(reader->renew());
  reads_under_way_++;
  return reader;
}

void Readers::give_back(std::shared_ptr<Reader> reader) {
  pool_.push_back(std::move(reader));
  reads_under_way_--;
  while (!reads_waiting_.empty() && reads_under_way_ < kReadsMax) {
    const auto begin = std::move(reads_waiting_.front());
    reads_waiting_.pop_front();
    begin();
  }
}

}  // namespace cantle::store
