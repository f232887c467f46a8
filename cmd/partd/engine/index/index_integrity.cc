#include "cmd/partd/engine/index/index_integrity.h"

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/index/sweeper.h"
#include "cmd/partd/engine/log/change_log.h"
#include "cmd/partd/engine/replicas.h"
#include "lib/common/wire/block.h"
#include "lib/store/index/checked_index.h"
#include "lib/store/index/content.h"
#include "lib/store/index/row_checksum.h"

namespace cantle::store {
namespace {

// Nobody would ever repair these ranges, and a future extent could fall into one.
template <class Extents>
std::vector<model::Interval> without_owner(std::vector<model::Interval> damaged, const Extents& extents) {
  for (const auto& [extent, row] : extents) {
    if (damaged.empty()) break;
    for (const auto& piece : row.pieces)
      if (!piece.freeing()) remove_range(damaged, index_keys({extent, piece.interval}));
  }
  return damaged;
}

// What a damaged record contributed to the sums is unknown.
void recount(Piece& piece) {
  piece.counts = {};
  piece.counts.all = false;
}

base::Status drop_damaged(WriteTxn& txn, const Part& part, ExtentRow& extent) {
  if (part.interval.empty()) return base::ok();
  RecordKey keys(part.extent);
  std::string buffer;
  std::vector<std::string> unreadable;
  TRY(each_row(txn, part, false, [&](const RowAt& at) -> base::Result<bool> {
    const auto value = value_of(txn, keys, at, buffer);
    if (!value && !is_record_damage(value.error())) return base::fail(value.error());
    if (!value) unreadable.emplace_back(at.key);
    return true;
  }));
  Counts unused;
  for (const auto& key : unreadable) TRY(erase_record(txn, keys, key, unused));
  for (auto& piece : extent.pieces)
    if (!piece.interval.intersect(part.interval).empty()) recount(piece);
  return txn.lift_quarantine(index_keys(part));
}

base::Status overwrite_records(WriteTxn& txn, const Part& part, std::string_view records, ExtentRow& extent,
                               Compression compression) {
  RecordKey keys(part.extent);
  wire::RecordReader in(records);
  for (model::RecordView r; in.next(r);) {
    Piece* piece = part.interval.contains(r.key) ? extent.find(r.key) : nullptr;
    if (piece == nullptr || piece->freeing()) continue;
    TRY_ASSIGN(const auto stored, read_version(txn, keys, r.key));
    if (stored == r.version) {
      recount(*piece);
      TRY(erase_record(txn, keys, r.key, piece->counts));
    }
    TRY(put_record(txn, keys, r, piece->counts, compression));
  }
  return base::ok();
}

}  // namespace

void IndexIntegrity::tick() {
  const auto state = catalog_.index()->health();
  if (!state.condemned.empty())
    return health_.fail({base::Code::corrupt, state.condemned + "; restart the server to rebuild the index"});
  if (busy_ || health_.closing() || health_.index_full()) return;
  if (state.needs_quarantine || !without_owner(state.damaged, catalog_.extents()).empty())
    return run([damaged = state.damaged](WriteTxn& txn) -> base::Status {
      TRY_ASSIGN(const auto extents, read_extents(txn));
      for (const auto& keys : without_owner(damaged, extents)) TRY(txn.lift_quarantine(keys));
      return txn.quarantine_damage();
    });
  if (state.checksummed || health_.read_only()) return;
  busy_ = true;
  const auto extents = std::make_shared<std::map<model::ExtentId, ExtentRow>>();
  auto migrate = [extents, rows_max = env_.config.checksum_rows](WriteTxn& txn) -> base::Status {
    TRY(txn.add_checksums(rows_max));
    TRY_ASSIGN(const auto rows, read_extents(txn));  // the last step resets their sums
    *extents = {rows.begin(), rows.end()};
    return base::ok();
  };
  index_writer_.index_txn(std::move(migrate), [this, extents](const base::Status& s) {
    busy_ = false;
    if (s) catalog_.update_extents(*extents);
  });
}

void IndexIntegrity::run(TxnGroup::Task task) {
  busy_ = true;
  index_writer_.index_txn(std::move(task), [this](const base::Status&) { busy_ = false; });
}

std::vector<IndexIntegrity::Damage> IndexIntegrity::damaged() const {
  std::vector<Damage> out;
  constexpr size_t kPrefix = sizeof(model::ExtentId::value);
  for (const auto& range : catalog_.index()->health().damaged)
    for (const auto& [partition, log] : catalog_.live())
      for (const auto& part : log->row().parts)
        if (const auto keys = range.intersect(index_keys(part)); !keys.empty())
          out.push_back({partition, {keys.begin.substr(kPrefix), keys.end.substr(kPrefix)}});
  std::sort(out.begin(), out.end());
  return out;
}

base::Status IndexIntegrity::replace(const model::PartitionId& partition, const model::Interval& interval,
                                     std::string records, Done done) {
  done = changes_.bypassing(partition, std::move(done));
  sweeper_.note_replaced(partition, interval, Replicas(catalog_).visible(partition));
  TRY_ASSIGN(const Log* log, catalog_.readable(partition));
  if (health_.failed() || health_.closing()) return base::fail(base::Code::unavailable, "the server is stopping");
  if (health_.read_only()) return base::fail(base::Code::read_only, health_.read_only_reason());
  wire::RecordReader in(records);
  for (model::RecordView r; in.next(r);) {
    if (!log->row().interval.contains(r.key)) return base::fail(base::Code::invalid, "a key is outside the partition");
    if (r.op > model::Op::none) return base::fail(base::Code::invalid, "a record is neither a put nor a delete");
    if (!log->quorum()) catalog_.raise_highest(r.version);
  }
  TRY(in.status());
  const auto changed = std::make_shared<std::map<model::ExtentId, ExtentRow>>();
  const auto payload = std::make_shared<const std::string>(std::move(records));
  const auto& parts = log->row().parts;
  auto task = [parts, interval, payload, changed, compression = catalog_.compression().of(log->row().table),
               highest = catalog_.highest()](WriteTxn& txn) -> base::Status {
    for (const auto& part : parts) {
      auto& extent = (*changed)[part.extent];
      TRY_ASSIGN(extent, read_extent(txn, part.extent));
      TRY(drop_damaged(txn, {part.extent, part.interval.intersect(interval)}, extent));
      TRY(overwrite_records(txn, part, *payload, extent, compression));
      TRY(write_extent(txn, part.extent, extent));
    }
    TRY_ASSIGN(auto meta, read_meta(txn));
    if (!meta || meta->highest >= highest) return base::ok();
    meta->highest = highest;  // these versions are not in the journal
    return write_meta(txn, *meta);
  };
  readers_.begin_ingest();
  index_writer_.index_txn(std::move(task), [this, changed, done = std::move(done)](const base::Status& s) {
    if (s) catalog_.update_extents(*changed);
    // Reads in this loop iteration may still use a snapshot from before the commit.
    env_.executor.defer(env_.lifetime.guard([this, done, s] {
      readers_.end_ingest();
      if (done) done(s);
    }));
  });
  return base::ok();
}

}  // namespace cantle::store
