#include "cmd/partd/engine/snapshot_installer.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "cmd/partd/engine/log/deduplication.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/log_trash.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"
#include "lib/common/wire/block.h"
#include "lib/store/index/content.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::QuorumSnapshotPart;

namespace {

// The log that goes on at the snapshot's point begins with what the part says of it.
base::Status check_beginning(const QuorumSnapshotPart& part) {
  const auto& epochs = part.epochs;
  if (epochs.empty()) return base::fail(Code::invalid, "snapshot chunk belongs to a transfer that was not started");
  for (size_t n = 1; n < epochs.size(); n++)
    if (epochs[n].epoch <= epochs[n - 1].epoch || epochs[n].first <= epochs[n - 1].first)
      return base::fail(Code::invalid, "snapshot epochs are not in ascending order");
  if (epochs.front().first.value == 0 || epochs.back().epoch != part.at.epoch || epochs.back().first > part.at.lsn)
    return base::fail(Code::invalid, "snapshot epochs do not match its log position");
  model::Lsn last;
  for (const auto& mark : part.cuts) {
    if (mark.at.lsn <= last || mark.at.lsn > part.at.lsn)
      return base::fail(Code::invalid, "snapshot split or merge markers do not match its log position");
    last = mark.at.lsn;
  }
  return ok();
}

}  // namespace

base::Status SnapshotInstaller::refill(const model::PartitionId& partition, QuorumSnapshotPart part, Done done) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  if (health_.failed() || health_.closing() || !log->open())
    return base::fail(Code::unavailable, "this replica no longer accepts writes");
  if (health_.read_only()) return base::fail(Code::read_only, health_.read_only_reason());
  if (part.place.snapshot == 0 || part.at.lsn.value == 0)
    return base::fail(Code::invalid, "snapshot chunk has no snapshot number or log position");
  TRY_ASSIGN(const auto info, wire::check_quorum_records(part.records, log->row().interval));
  if (!info.inside) return base::fail(Code::invalid, "a key is outside the partition");
  for (const auto& row : part.series) TRY(decode_series_row(row.window));
  const auto& known = log->row().refill;
  const bool begins = !known || known->place.snapshot != part.place.snapshot;
  if (begins) TRY(check_beginning(part));
  if (!log->indexed())
    return base::fail(
        retry_later(Code::unavailable, "the replica is not in the index yet; retry later", kSnapshotRetryMs));
  struct Result {
    TenureRow row;
    std::map<model::ExtentId, ExtentRow> extents;
  };
  auto result = std::make_shared<Result>();
  auto shared = std::make_shared<QuorumSnapshotPart>(std::move(part));
  auto task = [id = log->id(), p = shared, result,
               compression = catalog_.compression().of(log->row().table)](WriteTxn& txn) -> base::Status {
    TRY_ASSIGN(auto found, read_tenure(txn, id));
    if (!found || found->state != RowState::live) return base::fail(Code::not_found, "no such replica on this server");
    auto& row = result->row = std::move(*found);
    if (row.refill && row.refill->place.snapshot != p->place.snapshot) {
      TRY(free_extent(txn, row.refill->extent));
      TRY_ASSIGN(result->extents[row.refill->extent], read_extent(txn, row.refill->extent));
      row.refill.reset();
    }
    if (!row.refill) {
      TRY_ASSIGN(auto meta, read_meta(txn));
      CHECK(meta);
      auto& fresh = row.refill.emplace();
      // A new one, or what was deleted meanwhile would be there still (S17).
      fresh.extent = model::ExtentId{meta->next_extent++};
      fresh.at = p->at;
      fresh.epochs = p->epochs;
      fresh.cuts = p->cuts;
      fresh.log_time_ms = p->log_time_ms;
      fresh.fence = p->fence;
      ExtentRow pieces;
      pieces.pieces.push_back({row.interval, row.partition, row.assignment, "", {}});
      TRY(write_extent(txn, fresh.extent, pieces));
      TRY(write_meta(txn, *meta));
    }
    auto& refill = *row.refill;
    if (refill.at != p->at)
      return base::fail(Code::invalid, "chunk belongs to a different snapshot with the same number");
    RecordKey keys(refill.extent);
    TRY_ASSIGN(auto extent, read_extent(txn, refill.extent));
    wire::RecordReader in(p->records);
    for (model::RecordView r; in.next(r);) {
      if (r.op == model::Op::txn_put) {
        std::string record;
        wire::append_record(record, r);
        TRY(write_txn_row(txn, txn_row_key(refill.extent, r.key, model::decode_txn_entry(r)->attempt), record));
      }
      if (!model::changes_record(r.op)) continue;
      Piece* piece = extent.find(r.key);
      if (piece == nullptr) return base::fail(Code::corrupt, "index: a replica's key range is missing from its extent");
      auto put = put_record(txn, keys, r, piece->counts, compression);
      if (!put) return base::fail(std::move(put).error());
    }
    TRY(write_extent(txn, refill.extent, extent));
    result->extents[refill.extent] = std::move(extent);
    for (const auto& s : p->series) {
      TRY_ASSIGN(const auto window, decode_series_row(s.window));
      TRY(write_series(txn, {row.partition, refill.extent, s.client}, window));
    }
    refill.place = p->place;
    CRASH_POINT("ingest.before_commit");
    return write_tenure(txn, row);
  };
  auto stored = [this, id = log->id(), result, shared, done = std::move(done)](const base::Status& s) {
    if (s) {
      CRASH_POINT("snapshot.part_durable");
      catalog_.update_metadata(id, [&](TenureRow& row) { row.refill = result->row.refill; });
      catalog_.update_extents(result->extents);
      wire::RecordReader in(shared->records);
      for (model::RecordView r; in.next(r);)
        if (r.op == model::Op::txn_put) catalog_.txn_entries().apply(result->row.refill->extent, r);
    }
    if (done) done(s);
  };
  index_writer_.group_txn(task, std::move(stored), shared->records.size());
  return ok();
}

// Whose log ends later by epoch and LSN has what a majority may have counted (S5, S18). What is committed is in the
// snapshot then: of the log behind it, or of its own epoch's, nothing here can be.
base::Status SnapshotInstaller::install(const model::PartitionId& partition, Done done) {
  TRY_ASSIGN(Log * log, catalog_.quorum_log_of(partition));
  TRY(queue_.can_add_local(*log));
  auto& q = *log->quorum();
  if (!log->row().refill || !log->row().refill->place.all)
    return base::fail(Code::invalid, "the snapshot is not complete");
  const auto& at = log->row().refill->at;
  const bool further = model::token_of(at) < model::token_of(log->end()) || at.lsn < q.commit();
  if (further) return base::fail(Code::conflict, "the log extends past the snapshot");
  if (catalog_.busy().contains(partition) || !q.trash().empty())
    return base::fail(retry_later(Code::unavailable, "another change to this partition is in progress; retry later",
                                  kSnapshotRetryMs));
  catalog_.mark_busy(partition);
  log->begin_install();
  done = [this, partition, done = catalog_.unbusy(partition, std::move(done))](const base::Status& s) {
    if (Log* there = catalog_.find_log(partition)) there->end_install();
    done(s);
  };
  applier_.drain([this, log = catalog_.live().at(partition), done = std::move(done)](const base::Status& s) {
    if (!s) return done(s);
    install_now(log, done);
  });
  return ok();
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the lambda owns the captured callback

void SnapshotInstaller::install_now(const std::shared_ptr<Log>& log, Done done) {
  CRASH_POINT("snapshot.before_install");
  auto row = std::make_shared<TenureRow>();
  auto changed = std::make_shared<std::map<model::ExtentId, ExtentRow>>();
  index_writer_.group_txn(
      [id = log->id(), row, changed, begins = journal_.head().sequence, promised = log->quorum()->promise().promised(),
       highest = log->quorum()->promise().highest()](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(auto found, read_tenure(txn, id));
        if (!found || !found->quorum || !found->refill)
          return base::fail(Code::not_found, "no such replica on this server");
        *row = std::move(*found);
        const auto refill = *std::exchange(row->refill, std::nullopt);
        TRY(leave_parts(txn, *row, *changed));
        TRY_ASSIGN(auto pieces, read_extent(txn, refill.extent));
        for (auto& piece : pieces.pieces) {  // it may have another assignment since
          piece.partition = id.partition;
          piece.assignment = id.assignment;
        }
        TRY(write_extent(txn, refill.extent, pieces));
        (*changed)[refill.extent] = std::move(pieces);
        row->parts = {{refill.extent, row->interval}};
        row->log_start = row->applied = refill.at;
        row->hollow = true;
        auto& q = *row->quorum;
        q.promised = std::max(q.promised, promised);
        q.highest = std::max({q.highest, highest, refill.at.epoch});
        q.commit = refill.at.lsn;
        q.epochs = refill.epochs;
        q.cuts = refill.cuts;
        q.begins = begins;
        q.log_time_ms = refill.log_time_ms;
        q.fence = refill.fence;
        q.set_from({});
        q.set_cut({});
        q.origins.clear();
        q.series_whole = true;
        q.series_from_ms = 0;
        q.lacking = false;
        CRASH_POINT("ingest.before_commit");
        return write_tenure(txn, *row);
      },
      [this, log, row, changed, done = std::move(done)](const base::Status& s) {
        if (!s) return done(s);
        CRASH_POINT("snapshot.installed");
        catalog_.update_extents(*changed);
        installed(*log, *row);
        // A lost index is made again from the journal: what it does not have must stand there first.
        checkpoints_.write_images_soon(done);
      });
}

// The same Log stays: seals that are on their way are its.
void SnapshotInstaller::installed(Log& log, const TenureRow& row) {
  auto left = tails_.drop_tail(log);
  base::log(base::Level::notice, "rebuilt",
            {{"partition", model::to_string(row.partition)},
             {"ended_at_lsn", log.end().lsn.value},
             {"lsn", row.applied.lsn.value},
             {"blocks_put_aside", left.size()}});
  log.install(row);
  deduplication_.want_sweep();  // the old extent's
  Frame frame;
  frame.at.sequence = row.quorum->begins;
  frame.header.leader_ms = env_.clock.wall_ms();
  frame.header.prev_lsn = row.applied.lsn;
  log_trash_.put_aside(log, frame, std::move(left));
  log.quorum()->answer_duplicates();
}

}  // namespace cantle::store
