#include "cmd/partd/engine/index/apply.h"

#include <algorithm>

#include "lib/common/base/testing.h"
#include "lib/store/index/content.h"
#include "lib/store/index/expiry_index.h"
#include "cmd/partd/engine/index/flush_plan.h"

namespace cantle::store {

using base::ok;

std::vector<model::PartitionId> made_by(const Reshape& reshape) {
  if (const auto* divide = std::get_if<DivideNote>(&reshape)) return {divide->low.partition, divide->high.partition};
  return {std::get<MergeNote>(reshape).target.partition};
}

std::vector<TenureId> ended_by(const Reshape& reshape) {
  if (const auto* divide = std::get_if<DivideNote>(&reshape)) return {{divide->parent, divide->assignment}};
  const auto& merge = std::get<MergeNote>(reshape);
  return {{merge.low.partition, merge.low.assignment}, {merge.high.partition, merge.high.assignment}};
}

bool is_of(const AppliedPoint& point, const TenureRow& row) {
  return !row.quorum || row.quorum->begins == point.begins;
}

struct ApplyJob::Slice {
  Place place;
  uint64_t bytes = 0, bytes_max = 0;
  uint32_t records = 0, windows = 0, records_max = 0;
  bool full = false;
  std::map<model::ExtentId, ExtentRow> changed;
};

ApplyJob::ApplyJob(std::shared_ptr<Index> index, std::shared_ptr<Half> half, Pending pending, Identity identity,
                   model::Version highest, ApplyLimits limits, CompressionPolicy<model::ExtentId> compression)
    : index_(std::move(index)),
      half_(std::move(half)),
      pending_(std::move(pending)),
      identity_(std::move(identity)),
      highest_(highest),
      limits_(limits),
      compression_(std::move(compression)),
      extents_(half_->extents()) {}

base::Result<bool> ApplyJob::step(uint32_t parts) {
  Slice slice;
  slice.bytes_max = std::max<uint64_t>(limits_.bytes / parts, 1);
  slice.records_max = std::max<uint32_t>(limits_.records / parts, 1);
  slice.place = place_;
  TRY_ASSIGN(auto txn, index_->begin());
  if (limits_.runs == RunUse::scattered && !scattered_) {
    TRY_ASSIGN(scattered_, scattered_extents(*txn, *half_));
  }
  while (slice.place.extent < extents_.size() && !slice.full) TRY(apply_extent(*txn, slice));
  if (!slice.full) TRY(apply_series(*txn, slice));
  const bool last = !slice.full;
  std::set<model::ExtentId> touched;
  if (last) TRY(finish(*txn, touched));
  // Other transactions may have changed these since an earlier slice did.
  if (last)
    for (const auto& [extent, row] : changed_) touched.insert(extent);
  CRASH_POINT("apply.before_commit");
  TRY(txn->commit());
  CRASH_POINT("apply.after_commit");
  place_ = std::move(slice.place);
  records_ += slice.records;
  expiries_.clear();
  for (const auto& [extent, row] : slice.changed) expiries_.emplace_back(extent, row);
  for (auto& [extent, row] : slice.changed) changed_[extent] = std::move(row);
  txn.reset();
  if (!touched.empty()) {
    auto reader = index_->reader();
    TRY(reader->renew());
    for (const auto extent : touched) {
      TRY_ASSIGN(changed_[extent], read_extent(*reader, extent));
    }
  }
  return last;
}

void ApplyJob::shrink_slices() {
  constexpr ApplyLimits kLeast{uint64_t{256} << 10, 128};
  limits_.bytes = std::max(limits_.bytes / 8, std::min(limits_.bytes, kLeast.bytes));
  limits_.records = std::max(limits_.records / 8, std::min(limits_.records, kLeast.records));
}

base::Status ApplyJob::apply_extent(WriteTxn& txn, Slice& slice) {
  const auto extent = extents_[slice.place.extent];
  TRY_ASSIGN(auto row, read_extent(txn, extent));
  const bool to_run = limits_.runs == RunUse::all || (scattered_ && scattered_->contains(extent));
  const auto compression = compression_.of(extent);
  RecordKey keys(extent);
  Half::Walk walk(*half_, extent);
  const Entry* entry = walk.seek(slice.place.key.empty() ? std::string() : slice.place.key + '\0');
  const Entry* last = nullptr;
  Piece* piece = nullptr;
  std::vector<Piece*> with_ttl;
  std::string buffer;
  // The pages of the next records are read while these are written.
  constexpr int kPrefetchRecords = 128;
  Half::Walk ahead(*half_, extent);
  const Entry* upcoming = entry != nullptr && index_->cold() ? ahead.seek(entry->key()) : nullptr;
  for (int lead = 0; entry != nullptr; entry = walk.next(), lead--) {
    if (upcoming != nullptr && !index_->cold()) upcoming = nullptr;
    for (; upcoming != nullptr && lead < kPrefetchRecords; upcoming = ahead.next(), lead++)
      txn.prefetch(Db::records, keys.of(upcoming->key()));
    slice.full = slice.records >= slice.records_max || slice.bytes >= slice.bytes_max;
    if (slice.full) break;
    if (piece == nullptr || !piece->interval.contains(entry->key())) piece = row.find(entry->key());
    slice.records++;
    slice.bytes += entry->key().size() + entry->value_size;
    last = entry;
    if (piece == nullptr || piece->freeing()) continue;  // its owner is gone
    TRY_ASSIGN(const auto value, entry->value(buffer));
    const auto op = entry->deleted ? model::Op::del : model::Op::put;
    const bool pack = entry->deleted && limits_.pack_tombstones;
    if (pack) {
      TRY_ASSIGN(const auto stored, read_version(txn, keys, entry->key()));
      if (stored && *stored < entry->version) TRY(erase_record(txn, keys, entry->key(), piece->counts));
    }
    txn.write_run(to_run || pack ? limits_.run_block_bytes : 0);
    auto put = put_record(txn, keys, {op, entry->key(), value, entry->version, 0, 0, entry->flags, entry->expires_ms()},
                          piece->counts, compression);
    if (!put) return base::fail(std::move(put).error());
    if (piece->counts.expiring && (with_ttl.empty() || with_ttl.back() != piece)) with_ttl.push_back(piece);
  }
  if (row.expiry_indexed)
    for (Piece* changed : with_ttl) TRY(raise_earliest_expiry(txn, extent, *changed));
  if (last != nullptr) slice.place.key = last->key();
  TRY(write_extent(txn, extent, row));
  slice.changed[extent] = std::move(row);
  if (!slice.full) slice.place = {slice.place.extent + 1, "", {}};
  return ok();
}

base::Status ApplyJob::apply_series(WriteTxn& txn, Slice& slice) {
  const auto& rows = pending_.series.rows();
  auto it = slice.place.series ? rows.upper_bound(*slice.place.series) : rows.begin();
  for (; it != rows.end(); ++it) {
    slice.full = slice.records + slice.windows >= slice.records_max || slice.bytes >= slice.bytes_max;
    if (slice.full) break;
    TRY_ASSIGN(auto window, read_series(txn, it->first));
    window.merge(it->second);
    TRY(write_series(txn, it->first, window));
    slice.windows++;
    slice.bytes += window.entries().size() * sizeof(model::SeriesEntry);
    slice.place.series = it->first;
  }
  return ok();
}

base::Status ApplyJob::finish(WriteTxn& txn, std::set<model::ExtentId>& touched) {
  const model::Epoch now{identity_.incarnation.value};
  // Watches need the final epochs of a partition to read its log after it has ended.
  const auto save_epochs = [&](const model::PartitionId& partition) -> base::Status {
    const auto last = pending_.rows.find(partition);
    if (last == pending_.rows.end()) return ok();
    TRY_ASSIGN(auto row, read_live(txn, partition));
    if (!row || !row->quorum || row->quorum->begins != last->second.begins) return ok();
    row->quorum->epochs = last->second.epochs;
    return write_tenure(txn, *row);
  };
  for (const auto& reshape : pending_.reshapes) {
    if (const auto* divide = std::get_if<DivideNote>(&reshape)) {
      TRY(save_epochs(divide->parent));
      TRY(divide_index(txn, *divide, now, touched));
    }
    if (const auto* merge = std::get_if<MergeNote>(&reshape)) {
      TRY(save_epochs(merge->low.partition));
      TRY(save_epochs(merge->high.partition));
      TRY(merge_index(txn, *merge, now, touched));
    }
  }
  TRY(apply_txn_rows(txn, pending_.txn_rows));
  const auto update_row = [&](const model::PartitionId& partition, const AppliedPoint* point) -> base::Status {
    TRY_ASSIGN(auto row, read_live(txn, partition));
    if (!row) return ok();  // divided, merged or set aside since; a row may also be that of a new replica
    const bool advances = point != nullptr && is_of(*point, *row) && row->applied.lsn < point->at.lsn;
    if (advances) row->applied = point->at;
    const auto quorum = pending_.rows.find(partition);
    const bool changes = quorum != pending_.rows.end() && row->quorum && row->quorum->begins == quorum->second.begins;
    if (changes) row->quorum = quorum->second;
    return advances || changes ? write_tenure(txn, *row) : ok();
  };
  for (const auto& [partition, point] : pending_.points) TRY(update_row(partition, &point));
  for (const auto& [partition, quorum] : pending_.rows)
    if (!pending_.points.contains(partition)) TRY(update_row(partition, nullptr));
  TRY_ASSIGN(auto meta, read_meta(txn));
  MetaRow next = meta ? *meta : MetaRow{};
  next.server = identity_.server.name;
  next.cluster = identity_.cluster;
  next.incarnation = identity_.incarnation;
  if (pending_.upto > next.applied) next.applied = pending_.upto;
  if (highest_ > next.highest) next.highest = highest_;
  return write_meta(txn, next);
}

}  // namespace cantle::store
