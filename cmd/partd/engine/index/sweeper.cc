#include "cmd/partd/engine/index/sweeper.h"

#include <algorithm>
#include <set>
#include <string>

#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "lib/common/model/expiry.h"
#include "lib/store/index/content.h"

namespace cantle::store {

using base::Code;

struct Sweeper::Work {
  static constexpr size_t kRepackErasedMin = 32;

  model::PartitionId partition;
  Sweep step;
  Swept done;
  Part part;                     // a page stays within one part
  std::shared_ptr<Index> index;  // outlives the reader
  std::shared_ptr<Reader> reader;
  base::Status status = base::ok();
  SweepPage page;
  ExtentRow extent;
  uint64_t lost_before_ms = 0;
  size_t examined = 0;

  // In a push replica, TombstoneState::mark_ms is the time before which a watch may have missed an expiry whose
  // tombstone was erased. The delete is assumed to have arrived within the first half of the tombstone's life.
  void note_expiries(uint64_t now_ms) {
    for (const auto& row : page.rows)
      if (row.deleted && row.expires_ms) lost_before_ms = std::max(lost_before_ms, (*row.expires_ms + now_ms) / 2);
  }
  bool mark(TenureRow& row) const {
    if (row.quorum || !row.tombstones || row.tombstones->mark_ms >= lost_before_ms) return false;
    row.tombstone_state().mark_ms = lost_before_ms;
    return true;
  }

  void select_rows() {
    status = each_row(*reader, part, false, [&](const RowAt& at) -> base::Result<bool> {
      if (examined++ == kSweepPageRows) {
        page.next = at.key;
        return false;
      }
      if (step.select(at.key, {at.row.deleted, at.row.version, {}, at.row.flags, at.row.expires_ms}))
        page.rows.push_back(
            {std::string(at.key), at.row.version, at.row.deleted, model::expiry_field(at.row.expires_ms)});
      return true;
    });
    reader->reset();
  }

  base::Status erase_rows(WriteTxn& txn) {
    TRY_ASSIGN(extent, read_extent(txn, part.extent));
    RecordKey keys(part.extent);
    for (const auto& row : page.rows) {
      Piece* piece = extent.find(row.key);
      if (piece == nullptr || piece->partition != partition) continue;
      TRY_ASSIGN(const auto version, read_version(txn, keys, row.key));
      if (version == row.version) TRY(erase_record(txn, keys, row.key, piece->counts));
    }
    if (page.rows.size() >= kRepackErasedMin && page.rows.size() * 4 >= examined) TRY(repack(txn));
    if (lost_before_ms != 0) {
      TRY_ASSIGN(auto replica, read_live(txn, partition));
      if (replica && mark(*replica)) TRY(write_tenure(txn, *replica));
    }
    return write_extent(txn, part.extent, extent);
  }

  // LMDB merges a leaf only when it is less than a quarter full, so the rows between the erased ones are reinserted.
  // Ascending inserts leave leaves half full; adding every third row afterwards fills them to three quarters.
  base::Status repack(WriteTxn& txn) const {
    RecordKey keys(part.extent);
    std::vector<std::string> survivors;
    const Part erased{part.extent, {page.rows.front().key, page.rows.back().key}};
    TRY(each_row(txn, erased, false, [&](const RowAt& at) -> base::Result<bool> {
      survivors.emplace_back(keys.of(at.key));
      return survivors.size() < kSweepPageRows;
    }));
    std::vector<std::pair<std::string, std::string>> rows;
    for (auto& key : survivors) {
      TRY_ASSIGN(const auto value, txn.get(Db::records, key));
      if (value) rows.emplace_back(std::move(key), *value);
    }
    for (const auto& row : rows) TRY(txn.del(Db::records, row.first));
    for (const bool thirds : {false, true})
      for (size_t i = 0; i < rows.size(); i++)
        if ((i % 3 == 2) == thirds) TRY(txn.put(Db::records, rows[i].first, rows[i].second));
    return base::ok();
  }

  void finish() { status ? done(std::move(page)) : done(base::fail(status.error())); }
};

void Sweeper::sweep(const model::PartitionId& partition, Sweep step, Swept done) {
  auto work = std::make_shared<Work>();
  work->partition = partition;
  work->step = std::move(step);
  work->done = std::move(done);
  const auto start = [this, work] { readers_.read_async([this, work] { select(work); }); };
  if (!work->step.from.empty()) return env_.executor.defer(env_.lifetime.guard(start));
  applier_.drain([work, start](const base::Status& s) { s ? start() : work->done(base::fail(s.error())); });
}

void Sweeper::select(const std::shared_ptr<Work>& work) {
  work->status = [&]() -> base::Status {
    TRY_ASSIGN(const Log* log, catalog_.readable(work->partition));
    const auto& parts = log->row().parts;
    const auto& from = std::max(work->step.from, log->row().interval.begin);
    const auto part =
        std::find_if(parts.begin(), parts.end(), [&](const Part& p) { return p.interval.contains(from); });
    if (part == parts.end()) return base::fail(Code::invalid, "the key is outside the partition");
    work->part = {part->extent, {from, part->interval.end}};
    if (std::next(part) != parts.end()) work->page.next = part->interval.end;
    work->index = catalog_.index();
    TRY_ASSIGN(work->reader, readers_.pooled_reader());
    return base::ok();
  }();
  if (!work->status) return work->finish();
  const auto selected = [this, work] {
    readers_.give_back(std::move(work->reader));
    if (work->status && work->step.erase && !work->page.rows.empty()) return erase(work);
    work->finish();
  };
  env_.executor.run(
      Lane::read, [work] { work->select_rows(); }, env_.lifetime.guard(selected));
}

const Sweeper::Erased* Sweeper::find_erased(const Log* log) const {
  if (log == nullptr) return nullptr;
  const auto found = erased_.find(log->row().partition);
  return found != erased_.end() && found->second.log_start == log->row().log_start ? &found->second : nullptr;
}

Sweeper::Erased& Sweeper::erased_of(const Log& log) {
  if (find_erased(&log) != nullptr) return erased_.at(log.row().partition);
  std::erase_if(erased_, [&](const auto& entry) { return catalog_.find_log(entry.first) == nullptr; });
  return erased_[log.row().partition] = Erased{log.row().log_start};
}

void Sweeper::note_erased(const model::PartitionId& partition, model::Lsn lsn) {
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr) return;
  auto& highest = erased_of(*log).anywhere;
  highest = std::max(highest, lsn);
}

void Sweeper::note_replaced(const model::PartitionId& partition, const model::Interval& keys, model::Lsn lsn) {
  constexpr size_t kReplacedMax = 32;
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr || !log->quorum()) return;
  auto& replaced = erased_of(*log).replaced;
  replaced.emplace_back(keys, lsn);
  if (replaced.size() <= kReplacedMax) return;
  note_erased(partition, replaced.front().second);
  replaced.erase(replaced.begin());
}

model::Lsn Sweeper::erased_through(const model::PartitionId& partition) const {
  const auto* erased = find_erased(catalog_.find_log(partition));
  if (erased == nullptr) return {};
  return erased->replaced.empty() ? erased->anywhere : std::max(erased->anywhere, erased->replaced.back().second);
}

model::Lsn Sweeper::erased_through(const model::PartitionId& partition, const model::Interval& keys) const {
  const Log* log = catalog_.find_log(partition);
  if (log == nullptr) return {};
  auto highest = log->row().log_start.lsn;
  const auto* erased = find_erased(log);
  if (erased == nullptr) return highest;
  for (const auto& [range, lsn] : erased->replaced)
    if (!range.intersect(keys).empty()) highest = std::max(highest, lsn);
  return std::max(highest, erased->anywhere);
}

void Sweeper::erase(const std::shared_ptr<Work>& work) {
  if (const Log* replica = catalog_.find_log(work->partition); replica != nullptr && replica->row().quorum)
    for (const auto& row : work->page.rows) note_erased(work->partition, model::quorum_lsn(row.version));
  // Before a scan can see the rows missing, and again in case the state was reloaded meanwhile.
  const auto mark = [this, work] {
    if (Log* log = catalog_.find_log(work->partition)) log->update_metadata([&](TenureRow& row) { work->mark(row); });
  };
  work->note_expiries(env_.clock.wall_ms());
  mark();
  const auto erased = [this, work, mark](const base::Status& s) {
    work->status = s;
    mark();
    if (s) catalog_.update_extent(work->part.extent, std::move(work->extent));
    // Until this turn ends, a get may still cache a row from the old snapshot.
    env_.executor.defer(env_.lifetime.guard([this, work] {
      for (const auto& row : work->page.rows) cache_.erase(work->part.extent, row.key);
      work->finish();
    }));
  };
  index_writer_.index_txn([work](WriteTxn& txn) { return work->erase_rows(txn); }, erased);
}

std::vector<model::PartitionId> Sweeper::with_tombstones() const {
  std::set<model::PartitionId> found;
  for (const auto& [extent, row] : catalog_.extents())
    for (const auto& piece : row.pieces) {
      if (piece.counts.all && piece.counts.tombstone_count == 0) continue;
      const Log* log = catalog_.find_log(piece.partition);
      if (log != nullptr && log->row().assignment == piece.assignment) found.insert(piece.partition);
    }
  return {found.begin(), found.end()};
}

std::vector<model::PartitionId> Sweeper::with_tombstone_per(uint64_t records) const {
  std::vector<model::PartitionId> found;
  std::map<model::PartitionId, int64_t> excess;
  for (const auto& [extent, row] : catalog_.extents())
    for (const auto& piece : row.pieces) {
      const Log* log = catalog_.find_log(piece.partition);
      if (log != nullptr && log->row().assignment == piece.assignment)
        excess[piece.partition] +=
            static_cast<int64_t>(piece.counts.tombstone_count * records - piece.counts.record_count);
    }
  for (const auto& [partition, rows] : excess)
    if (rows > 0) found.push_back(partition);
  return found;
}

std::map<model::PartitionId, Expiring> Sweeper::expiring() const {
  std::map<model::PartitionId, Expiring> found;
  for (const auto& [extent, row] : catalog_.extents())
    for (const auto& piece : row.pieces) {
      if (!piece.counts.expiring) continue;
      const Log* log = catalog_.find_log(piece.partition);
      if (log != nullptr && log->row().assignment == piece.assignment)
        found[piece.partition].add(*piece.counts.expiring);
    }
  return found;
}

void Sweeper::change_state(const model::PartitionId& partition, TombstoneChange change, Done done) {
  const base::Error gone(Code::unavailable, "the replica is being created or removed; retry later");
  auto row = std::make_shared<TenureRow>();
  const auto store = [partition, row, gone, change = std::move(change)](WriteTxn& txn) -> base::Status {
    TRY_ASSIGN(auto found, read_live(txn, partition));
    if (!found) return base::fail(gone);
    *row = std::move(*found);
    change(row->tombstone_state());
    return write_tenure(txn, *row);
  };
  index_writer_.group_txn(store, [this, row, gone, done = std::move(done)](const base::Status& s) {
    if (!s) return done(s);
    Log* log = catalog_.find_log(row->partition);
    if (log == nullptr || log->row().assignment != row->assignment) return done(base::fail(gone));
    log->update_metadata([&](TenureRow& live) { live.tombstones = row->tombstones; });
    catalog_.raise_highest(row->tombstones->floor);
    checkpoints_.want_image();
    done(s);
  });
}

}  // namespace cantle::store
