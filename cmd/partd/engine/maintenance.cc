#include "cmd/partd/engine/maintenance.h"

#include <algorithm>
#include <map>
#include <utility>

#include "lib/store/index/content.h"

namespace cantle::store {

using base::Code;
using base::ok;

namespace {

constexpr uint32_t kCountRecords = 5000;  // counted in one background transaction
constexpr uint32_t kFreeRecordsLeast = 64;
constexpr uint32_t kFreeFirstStep = 4;  // rows; the least that a piece takes from a transaction's budget

bool has_freeing_piece(const Catalog& catalog) {
  return std::ranges::any_of(
      catalog.extents(), [](const auto& extent) { return std::ranges::any_of(extent.second.pieces, &Piece::freeing); });
}

// The number of rows is unknown, so the steps double: a piece is charged at most about twice what it holds.
base::Status free_piece(WriteTxn& txn, const Part& part, uint32_t& budget, ExtentRow& row) {
  TRY_ASSIGN(row, read_extent(txn, part.extent));
  const auto piece = std::find_if(row.pieces.begin(), row.pieces.end(),
                                  [&](const Piece& p) { return p.interval == part.interval && p.freeing(); });
  if (piece == row.pieces.end()) return ok();
  for (uint32_t step = piece->freed_to.empty() ? kFreeFirstStep : budget; budget > 0; step *= 2) {
    step = std::min(step, budget);
    budget -= step;
    TRY_ASSIGN(auto next,
               free_records(txn, part.extent, std::max(piece->freed_to, part.interval.begin), part.interval.end, step));
    if (!next) {
      TRY(free_txn_rows(txn, part));
      row.pieces.erase(piece);
      break;
    }
    piece->freed_to = std::move(*next);
  }
  return write_extent(txn, part.extent, row);
}

}  // namespace

// One small piece of work that nobody waits for: freeing, counting what a divide left uncounted, or sweeping the
// series.
void Maintenance::background(const WriteCount& writes) {
  if (background_busy_ || applier_.job_running() || health_.failed() || health_.closing()) return;
  if (idle_at_ != catalog_.extent_updates()) {
    std::vector<Part> freeing;
    std::optional<Part> uncounted;
    for (const auto& [extent, row] : catalog_.extents()) {
      for (const auto& piece : row.pieces) {
        if (piece.freeing()) freeing.push_back({extent, piece.interval});
        if (!piece.counts.all && !uncounted) uncounted = {extent, piece.interval};
      }
      if (freeing.size() > env_.config.free_records / kFreeFirstStep) break;
    }
    if (!freeing.empty()) return free_some(std::move(freeing), writes);
    if (uncounted && !health_.low_space()) return count_some(uncounted->extent, uncounted->interval);
    if (!uncounted) idle_at_ = catalog_.extent_updates();
  }
  if (!deduplication_.series_sweep_due()) return;
  background_busy_ = true;
  deduplication_.sweep_series([this] { background_busy_ = false; });
}

void Maintenance::free_some(std::vector<Part> parts, const WriteCount& writes) {
  background_busy_ = true;
  // A transaction needs new pages before it releases the old ones.
  const uint32_t max = free_failed_ ? std::min(env_.config.free_records, kFreeRecordsLeast) : env_.config.free_records;
  if (free_failed_) parts.resize(1);
  auto rows = std::make_shared<std::map<model::ExtentId, ExtentRow>>();
  index_writer_.index_txn(
      [parts, rows, max](WriteTxn& txn) -> base::Status {
        uint32_t budget = max;
        for (const auto& part : parts)
          if (budget > 0) TRY(free_piece(txn, part, budget, (*rows)[part.extent]));
        return ok();
      },
      [this, parts, rows, writes, before = writes ? writes() : 0](const base::Status& s) {
        background_busy_ = false;
        free_failed_ = !s;
        for (const auto& part : parts) catalog_.txn_entries().free(part.extent, part.interval);
        if (!s) return;
        catalog_.update_extents(*rows);
        if (writes && writes() == before && has_freeing_piece(catalog_)) background(writes);
      });
}

void Maintenance::count_some(model::ExtentId extent, model::Interval interval) {
  background_busy_ = true;
  auto row = std::make_shared<ExtentRow>();
  index_writer_.index_txn(
      [extent, interval, row](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(*row, read_extent(txn, extent));
        for (auto& piece : row->pieces)
          if (piece.interval == interval && !piece.freeing()) TRY(count_more(txn, extent, piece, kCountRecords));
        return write_extent(txn, extent, *row);
      },
      [this, extent, row](const base::Status& s) {
        background_busy_ = false;
        if (s) catalog_.update_extent(extent, *row);
      });
}

// Drained, then counted to the end, then read: all on the apply lane, so that nothing comes in between.
void Maintenance::hash(const TenureId& id, std::function<void(base::Result<Engine::HashAt>)> done) {
  applier_.drain([this, id, done = std::move(done)](const base::Status& s) {
    if (!s) return done(base::fail(s.error()));
    hash_round(id, done);
  });
}

void Maintenance::hash_round(const TenureId& id, const std::function<void(base::Result<Engine::HashAt>)>& done) {
  const auto at = std::make_shared<Engine::HashAt>();
  const auto counted = std::make_shared<bool>();
  index_writer_.index_txn(
      [id, at, counted](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(const auto row, read_tenure(txn, id));
        if (!row || row->state != RowState::live)
          return base::fail(Code::not_found, "no such partition on this server");
        *at = {{}, row->applied};
        *counted = true;
        for (const auto& part : row->parts) {
          TRY_ASSIGN(auto extent, read_extent(txn, part.extent));
          for (auto& piece : extent.pieces) {
            if (!part.interval.contains(piece.interval)) continue;
            TRY(count_more(txn, part.extent, piece, kCountRecords));
            const auto& c = piece.counts;
            *counted = *counted && c.all;
            auto& h = at->hash;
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
      [this, id, at, counted, done](const base::Status& s) {
        if (!s) return done(base::fail(s.error()));
        if (*counted) return done(*at);
        hash_round(id, done);
      });
}

}  // namespace cantle::store
