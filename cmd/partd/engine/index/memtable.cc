#include "cmd/partd/engine/index/memtable.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/engine/index/readers.h"
#include "lib/common/base/check.h"
#include "lib/common/model/fence.h"
#include "lib/common/wire/block.h"

namespace cantle::store {

using model::BlockKind;

void Memtable::note_frame(const Frame& frame) {
  segments_.note_segment(frame);
  pending_.upto = std::max(pending_.upto, frame.end());
}

void Memtable::take_durable(const Frame& frame, std::string_view payload, Log* log, const std::shared_ptr<File>& file) {
  const auto& h = frame.header;
  note_frame(frame);
  if (h.kind == BlockKind::divide) {
    auto note = decode_note(payload);
    CHECK(note);  // its checksum is right, so we wrote it
    begin_pending(frame.at);
    for (const auto& child : {note->low.partition, note->high.partition})
      if (Log* c = catalog_.find_log(child)) c->reshape_durable(note->at);
    pending_.reshapes.emplace_back(std::move(*note));
  }
  if (h.kind == BlockKind::merge) {
    auto note = decode_merge_note(payload);
    CHECK(note);
    begin_pending(frame.at);
    if (Log* target = catalog_.find_log(note->target.partition)) target->reshape_durable(note->start());
    pending_.reshapes.emplace_back(std::move(*note));
  }
  if (h.kind != BlockKind::data || log == nullptr) return;
  log->block_durable(h);
  begin_pending(frame.at);
  points_.in(pending_.points, h.partition) = {point_of(h)};
  const PayloadPlace place{file, frame.at.offset + kFrameAndHeader, payload.data()};
  segments_.hold_file(frame.at.segment, file);
  put_records(*log, payload, &place);
  publish(h, payload);
}

void Memtable::note_visible(const Log& log) {
  begin_pending(pending_.upto);
  points_.in(pending_.points, log.row().partition) = {log.quorum()->tail().visible(), log.quorum()->begins()};
}

void Memtable::footprint(const Log& log, base::Footprint& f) const {
  points_.footprint(log.row().partition, f);
  if (!log.row().parts.empty()) overlay_.active()->footprint(log.row().parts.front().extent, f);
}

void Memtable::begin_pending(const JournalPosition& from) {
  if (pending_.from.sequence != 0) return;
  active_since_ = env_.clock.now();
  pending_.from = from;
}

void Memtable::put_records(Log& log, std::string_view payload, const PayloadPlace* place, uint64_t time_ms) {
  wire::RecordReader in(payload);
  const Part* part = nullptr;
  Deletes* deletes = nullptr;
  for (model::RecordView r; in.next(r);) {
    if (r.client != 0) pending_.series.prefetch(series_key(log.row(), r.client));
    if (part == nullptr || !part->interval.contains(r.key)) {
      const auto it = std::find_if(log.row().parts.begin(), log.row().parts.end(),
                                   [&](const Part& p) { return p.interval.contains(r.key); });
      if (it == log.row().parts.end()) continue;  // of a divided parent: what lies elsewhere now
      part = &*it;
    }
    // A quorum table's come in the order of their versions, which are of another kind than the clocks'.
    const bool newest = log.quorum() ? !log.has_snapshot_records() : r.version > catalog_.highest();
    if (newest && !log.quorum()) catalog_.raise_highest(r.version);
    const auto* left = r.value.size() >= env_.config.spill_value && crowded() ? place : nullptr;
    if (r.op == model::Op::del && r.expires_ms != 0 && !log.quorum() && expiry_listener_)
      expiry_listener_(log.row().table, log.row().partition, {r.key, r.version});
    if (r.op == model::Op::del && r.expires_ms != 0 && log.quorum() && quorum_expiry_listener_)
      quorum_expiry_listener_(r.expires_ms);
    if (model::changes_record(r.op)) {
      range_counts_.written(part->extent, r.key);
      overlay_.put(part->extent, r, newest, left);
      cache_.erase(part->extent, r.key);
      if (r.op == model::Op::del) {
        if (deletes == nullptr) deletes = &deletes_[log.row().partition];
        deletes->count++;
        deletes->key = r.key;
        if (log.quorum()) recent_deletes_.add(log.row().partition, model::quorum_lsn(r.version), r.key);
      } else {
        runs_.put(part->extent, r.key);
        if (r.expires_ms != 0 && log.quorum()) active_expiry_ = std::min(active_expiry_, r.expires_ms);
      }
    }
    if (log.quorum() && model::is_txn_record(r.op)) catalog_.txn_entries().apply_logged(part->extent, r);
    if (log.quorum() && r.op == model::Op::fence) log.quorum()->raise_fence(model::fence_of(r.value));
    if (log.quorum() && r.client != 0) note_series(log, r, time_ms);
  }
}

void Memtable::note_series(const Log& log, const model::RecordView& record, uint64_t time_ms) {
  const auto outcome = model::outcome_of(record);
  CHECK(outcome);  // looked at when the block was built or taken
  pending_.series.add(series_key(log.row(), record.client), {record.series, *outcome, time_ms});
}

void Memtable::begin_job(RunUse runs, bool pack_tombstones) {
  pending_.txn_rows = catalog_.txn_entries().take_row_changes();
  if (pending_.from.sequence == 0) pending_.from = pending_.upto;
  auto half = overlay_.seal();
  sealed_expiry_ = std::exchange(active_expiry_, kNoExpiry);
  const auto& tables = catalog_.compression();
  CompressionPolicy<model::ExtentId> compression;
  if (!tables.exempt.empty())
    for (const auto& [partition, log] : catalog_.live())
      if (tables.exempt.contains(log->row().table))
        for (const auto& part : log->row().parts) compression.exempt.insert(part.extent);
  job_ =
      std::make_shared<ApplyJob>(catalog_.index(), half, std::exchange(pending_, {}), env_.identity, catalog_.highest(),
                                 ApplyLimits{env_.config.slice_bytes, env_.config.slice_records, runs,
                                             env_.config.run_block_bytes, pack_tombstones},
                                 std::move(compression));
  points_.clear();
  pending_.upto = job_->pending().upto;
}

// Freeing a large half would block the loop. At most one waits for the lane, so a slow lane cannot hold more memory.
void Memtable::end_job() {
  constexpr uint64_t kFreeOnLoopMax = uint64_t{512} << 10;
  const bool large = overlay_bytes() - active_bytes() > kFreeOnLoopMax;
  std::shared_ptr<void> flushed;
  if (large && freeing_.expired())
    freeing_ = flushed =
        std::make_shared<std::pair<std::shared_ptr<Half>, Pending>>(overlay_.sealed(), job_->take_pending());
  overlay_.drop_sealed();
  sealed_expiry_ = kNoExpiry;
  job_.reset();
  if (flushed)
    env_.executor.run(
        Lane::background, [last = std::move(flushed)]() mutable { last.reset(); }, nullptr);
}

// Of the journal, from the first block that has something for the index to the last that is durable.
uint64_t Memtable::backlog() const {
  if (!job_ && pending_.empty()) return 0;
  const auto& first = job_ ? job_->pending().from : pending_.from;
  const auto place = [this](const JournalPosition& p) { return p.segment * env_.config.segment_bytes + p.offset; };
  return place(pending_.upto) - std::min(place(pending_.upto), place(first));
}

bool Memtable::has_overlay_room(uint64_t payload_bytes) const {
  const bool empty = !overlay_.sealed() && overlay_.active()->empty();
  return empty || overlay_bytes() + payload_bytes <= env_.config.overlay_bytes;
}

}  // namespace cantle::store
