#include "cmd/partd/engine/maintenance.h"

#include <algorithm>
#include <utility>

#include "lib/store/index/content.h"

namespace cantle::store {

using base::Code;
using base::ok;

namespace {

constexpr uint32_t kCountRecords = 5000;  // counted in one background transaction
constexpr uint32_t kFreeRecordsLeast = 64;

}  // namespace

// One small piece of work that nobody waits for: freeing, counting what a divide left uncounted, or sweeping the
// series.
void Maintenance::background() {
  if (background_busy_ || applier_.job_running() || health_.failed() || health_.closing()) return;
  for (auto& [extent, row] : catalog_.extents())
    for (size_t i = 0; i < row.pieces.size(); i++) {
      if (row.pieces[i].freeing()) return free_some(extent, i);
      if (!row.pieces[i].counts.all && !health_.low_space()) return count_some(extent, row.pieces[i].interval, nullptr);
    }
  if (!deduplication_.series_sweep_due()) return;
  background_busy_ = true;
  deduplication_.sweep_series([this] { background_busy_ = false; });
}

void Maintenance::free_some(model::ExtentId extent, size_t piece) {
  background_busy_ = true;
  const auto interval = catalog_.extents().at(extent).pieces[piece].interval;
  auto row = std::make_shared<ExtentRow>();
  // A transaction needs new pages before it releases the old ones.
  const uint32_t max = std::exchange(free_failed_, false) ? std::min(env_.config.free_records, kFreeRecordsLeast)
                                                          : env_.config.free_records;
  index_writer_.index_txn(
      [extent, interval, row, max](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(*row, read_extent(txn, extent));
        const auto it = std::find_if(row->pieces.begin(), row->pieces.end(),
                                     [&](const Piece& p) { return p.interval == interval && p.freeing(); });
        if (it == row->pieces.end()) return ok();
        TRY_ASSIGN(auto next, free_records(txn, extent, std::max(it->freed_to, interval.begin), interval.end, max));
        if (!next) TRY(free_txn_rows(txn, {extent, interval}));
        if (next)
          it->freed_to = std::move(*next);
        else
          row->pieces.erase(it);
        return write_extent(txn, extent, *row);
      },
      [this, extent, interval, row](const base::Status& s) {
        background_busy_ = false;
        free_failed_ = !s;
        catalog_.txn_entries().free(extent, interval);
        if (s) catalog_.update_extent(extent, *row);
      });
}

void Maintenance::count_some(model::ExtentId extent, model::Interval interval, Done done) {
  background_busy_ = true;
  auto row = std::make_shared<ExtentRow>();
  index_writer_.index_txn(
      [extent, interval, row](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(*row, read_extent(txn, extent));
        for (auto& piece : row->pieces)
          if (piece.interval == interval && !piece.freeing()) TRY(count_more(txn, extent, piece, kCountRecords));
        return write_extent(txn, extent, *row);
      },
      [this, extent, row, done = std::move(done)](const base::Status& s) {
        background_busy_ = false;
        if (s) catalog_.update_extent(extent, *row);
        if (done) done(s);
      });
}

// Drained, then counted to the end, then read: all on the apply lane, so that nothing comes in between.
void Maintenance::hash(const TenureId& id, std::function<void(base::Result<Engine::HashAt>)> done) {
  struct Work {
    TenureId id;
    Engine::HashAt at;
    bool counted = false;
    std::function<void(base::Result<Engine::HashAt>)> done;
    std::function<void()> round;
  };
  auto work = std::make_shared<Work>();
  work->id = id;
  work->done = std::move(done);
  const auto round = [this](const std::shared_ptr<Work>& w) {
    index_writer_.index_txn(
        [w](WriteTxn& txn) -> base::Status {
          TRY_ASSIGN(const auto row, read_tenure(txn, w->id));
          if (!row || row->state != RowState::live)
            return base::fail(Code::not_found, "no such partition on this server");
          w->at = {{}, row->applied};
          w->counted = true;
          for (const auto& part : row->parts) {
            TRY_ASSIGN(auto extent, read_extent(txn, part.extent));
            for (auto& piece : extent.pieces) {
              if (!part.interval.contains(piece.interval)) continue;
              TRY(count_more(txn, part.extent, piece, kCountRecords));
              const auto& c = piece.counts;
              w->counted = w->counted && c.all;
              auto& h = w->at.hash;
              h.records += c.records;
              h.tombstones += c.tombstones;
              h.record_count += c.record_count;
              h.tombstone_count += c.tombstone_count;
              h.bytes += c.bytes;
            }
            TRY(write_extent(txn, part.extent, extent));
          }
          return ok();
        },
        [w](const base::Status& s) {
          if (!s) return w->done(base::fail(s.error()));
          if (w->counted) return w->done(w->at);
          w->round();
        });
  };
  work->round = [round, weak = std::weak_ptr(work)] {
    if (auto w = weak.lock()) round(w);
  };
  applier_.drain([work](const base::Status& s) {
    if (!s) return work->done(base::fail(s.error()));
    work->round();
  });
}

}  // namespace cantle::store
