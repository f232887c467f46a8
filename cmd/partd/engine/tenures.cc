#include "cmd/partd/engine/tenures.h"

#include <algorithm>
#include <utility>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/change_log.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/log/segments.h"
#include "lib/common/base/check.h"
#include "lib/common/base/log.h"
#include "lib/common/base/testing.h"
#include "lib/store/index/content.h"
#include "lib/common/wire/block.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

using base::Code;
using base::ok;

namespace {

base::Status busy_error() {
  return base::fail(Code::unavailable, "another change to this partition is in progress; retry later");
}

base::Status no_tenure() { return base::fail(Code::not_found, "no such replica on this server"); }

// Owner of every piece in the row's parts that `from` owned.
base::Status give(WriteTxn& txn, const TenureRow& row, const TenureId& from, const TenureId& to) {
  for (const auto& part : row.parts) {
    TRY_ASSIGN(auto extent, read_extent(txn, part.extent));
    reassign_pieces(extent, part.interval, from, to);
    TRY(write_extent(txn, part.extent, extent));
  }
  return ok();
}

}  // namespace

base::Status Tenures::create(const TenureSpec& spec, Done done) {
  if (health_.failed() || health_.closing()) return base::fail(Code::unavailable, "the store is closing");
  if (spec.interval.empty() || spec.id.partition.none() || spec.id.assignment.none())
    return base::fail(Code::invalid, "a replica needs partition and assignment IDs and a key range");
  if (spec.mode != LogMode::quorum && spec.log_start.lsn.value != 0)
    return base::fail(Code::invalid, "a push table's log must start at LSN 0");
  if (catalog_.find_row(spec.id) != nullptr)
    return base::fail(Code::exists, "the replica already exists on this server");
  if (!catalog_.mark_busy(spec.id.partition)) return busy_error();
  done = catalog_.unbusy(spec.id.partition, std::move(done));
  if (spec.mode == LogMode::push) changes_.note_bypass(spec.id.partition, spec.table, spec.interval);
  Log* old = catalog_.find_log(spec.id.partition);
  if (old == nullptr) {
    if (const auto kept = aside_of(spec))
      adopt(*kept, spec, std::move(done));
    else if (spec.mode == LogMode::push && applier_.has_unapplied(spec.id.partition))
      // Otherwise recovery would take the blocks of a dropped replica for this one's.
      applier_.drain([this, spec, done](const base::Status& s) { s ? create_now(spec, done) : done(s); });
    else
      create_now(spec, std::move(done));
    return ok();
  }
  old->close();
  applier_.drain([this, spec, old_id = old->id(), done = std::move(done)](const base::Status& s) {
    if (!s) return done(s);
    change_state(old_id, RowState::aside, [this, spec, done](const base::Status& set) {
      if (!set) return done(set);
      create_now(spec, done);
    });
  });
  return ok();
}

void Tenures::create_now(const TenureSpec& spec, Done done) {
  auto row = std::make_shared<TenureRow>();
  row->partition = spec.id.partition;
  row->assignment = spec.id.assignment;
  row->table = spec.table;
  row->region = spec.region;
  row->interval = spec.interval;
  row->born = env_.epoch;
  row->whole = spec.whole;
  if (!spec.whole && spec.mode == LogMode::push) row->begins = journal_.durable().sequence;
  if (spec.unverified) row->tombstone_state().unverified = true;
  if (spec.expects_snapshot) checkpoints_.expect_snapshot(spec.id);
  if (spec.mode == LogMode::quorum) {
    row->log_start = row->applied = spec.log_start;
    auto& quorum = row->quorum.emplace();
    quorum.begins = journal_.head().sequence;
    quorum.commit = spec.log_start.lsn;
    quorum.highest = spec.log_start.epoch;
    quorum.epochs = spec.epochs;
  }
  creating_.emplace_back(std::move(row), std::move(done));
  if (creating_.size() > 1) return;
  env_.executor.defer(env_.lifetime.guard([this] { create_all(); }));
}

// Those that a map brings, thousands perhaps, in one transaction and one image.
void Tenures::create_all() {
  auto all = std::make_shared<std::vector<std::pair<std::shared_ptr<TenureRow>, Done>>>(std::exchange(creating_, {}));
  index_writer_.index_txn(
      [all](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(auto meta, read_meta(txn));
        CHECK(meta);
        for (const auto& [row, done] : *all) {
          const model::ExtentId extent{meta->next_extent++};  // always a new one: nothing old can show through
          row->parts = {{extent, row->interval}};
          ExtentRow pieces;
          pieces.pieces.push_back({row->interval, row->partition, row->assignment, "", {}});
          TRY(write_extent(txn, extent, pieces));
          TRY(write_tenure(txn, *row));
        }
        return write_meta(txn, *meta);
      },
      [this, all](const base::Status& s) {
        const auto tell = [all](const base::Status& status) {
          for (const auto& [row, done] : *all) done(status);
        };
        if (!s) return tell(s);
        for (const auto& [row, done] : *all) {
          catalog_.add_log(std::make_shared<Log>(*row));
          catalog_.update_extent(row->parts[0].extent, {{{row->interval, row->partition, row->assignment, "", {}}}});
        }
        catalog_.count_quorum_logs();
        checkpoints_.write_images(tell);
      });
}

// An older tenure of the same partition that was set aside and not dropped.
std::optional<TenureId> Tenures::aside_of(const TenureSpec& spec) const {
  for (const auto* row : catalog_.others_of(spec.id.partition))
    if (row->state == RowState::aside && row->attempt.none() && row->table == spec.table &&
        row->interval == spec.interval && row->quorum.has_value() == (spec.mode == LogMode::quorum) &&
        spec.log_start.lsn.value == 0)
      return TenureId{row->partition, row->assignment};
  return std::nullopt;
}

// The old tenure's data and log go on under the new assignment. A journal block names the partition alone, so two logs
// of one partition could not be told apart; and what only the old copy has is pushed from the new one as from any.
void Tenures::adopt(const TenureId& from, const TenureSpec& spec, Done done) {
  auto row = std::make_shared<TenureRow>();
  index_writer_.group_txn(
      [from, spec, row, begins = journal_.head().sequence](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(auto found, read_tenure(txn, from));
        if (!found) return no_tenure();
        *row = std::move(*found);
        row->assignment = spec.id.assignment;
        row->region = spec.region;
        row->state = RowState::live;
        row->whole = row->whole && spec.whole;
        if (spec.unverified) row->tombstone_state().unverified = true;
        row->fill_snapshot = 0;
        row->fill_to.clear();
        row->fill_all = false;
        if (row->quorum) {
          // A copy that was set aside no longer counts in any majority: what it had and nobody committed here, the
          // leader sends again.
          row->log_start = row->applied;
          const LogHistory history(*row);
          row->quorum->epochs = history.epochs().starts();
          row->quorum->cuts = history.markers().marks();
          row->quorum->commit = row->applied.lsn;
          row->quorum->begins = begins;
          row->quorum->set_from({});
          row->quorum->set_cut({});
        }
        TRY(give(txn, *row, from, spec.id));
        TRY(txn.del(Db::partitions, tenure_key(from)));
        return write_tenure(txn, *row);
      },
      [this, from, row, done = std::move(done)](const base::Status& s) {
        if (!s) return done(s);
        catalog_.erase_other(from);
        // Its log may hold records that are about to be discarded, so an index rebuild must not trust it.
        if (row->tombstones && row->tombstones->unverified)
          checkpoints_.expect_snapshot({row->partition, row->assignment});
        segments_.forget_needed(from);
        catalog_.reassign_pieces(from, *row);
        const auto log = std::make_shared<Log>(*row);
        catalog_.add_log(log);
        // The journal may still hold uncommitted blocks of the old replica.
        if (log->quorum()) queue_.add_truncate(*log, log->end(), nullptr);
        catalog_.count_quorum_logs();
        checkpoints_.write_images_soon(done);
      });
}

void Tenures::change_state(const TenureId& id, RowState state, Done done, bool whole) {
  if (const auto* row = catalog_.find_row(id)) whole = whole && row->whole;
  const uint64_t until =
      state == RowState::trash ? env_.clock.wall_ms() + static_cast<uint64_t>(base::to_ms(env_.config.trash_time)) : 0;
  // Uncommitted blocks cause no flush, so the stored row may not show them. Undrop must know that they existed.
  const Log* current = state == RowState::trash ? catalog_.find_log(id) : nullptr;
  const auto uncommitted = current && current->quorum() ? tails_.quorum_row(*current).from() : JournalPosition{};
  auto row = std::make_shared<TenureRow>();
  index_writer_.group_txn(
      [id, state, until, whole, uncommitted, row](WriteTxn& txn) -> base::Status {
        TRY_ASSIGN(auto found, read_tenure(txn, id));
        if (!found) return no_tenure();
        *row = std::move(*found);
        row->state = row->parts.empty() ? RowState::ended : state;
        row->whole = row->whole && whole;
        row->trash_until_ms = until;
        if (uncommitted.sequence != 0 && row->quorum) row->quorum->set_from(uncommitted);
        return write_tenure(txn, *row);
      },
      [this, id, row, done = std::move(done)](const base::Status& s) {
        if (!s) return done(s);
        if (Log* log = catalog_.find_log(id)) tails_.drop_tail(*log);
        catalog_.put_other(*row);
        checkpoints_.stop_expecting(id);
        checkpoints_.write_images_soon(done);
      });
}

base::Status Tenures::retag(const TenureId& from, const model::AssignmentId& to, Done done) {
  Log* log = catalog_.find_log(from);
  if (log == nullptr) return no_tenure();
  const TenureId next{from.partition, to};
  if (catalog_.find_row(next) != nullptr)
    return base::fail(Code::exists, "the assignment already exists on this server");
  if (!catalog_.mark_busy(from.partition)) return busy_error();
  done = catalog_.unbusy(from.partition, std::move(done));
  applier_.drain([this, from, next, done](const base::Status& drained) {
    if (!drained) return done(drained);
    index_writer_.index_txn(
        [from, next](WriteTxn& txn) -> base::Status {
          TRY_ASSIGN(auto row, read_tenure(txn, from));
          if (!row) return no_tenure();
          row->assignment = next.assignment;
          TRY(give(txn, *row, from, next));
          TRY(txn.del(Db::partitions, tenure_key(from)));
          return write_tenure(txn, *row);
        },
        [this, from, next, done](const base::Status& s) {
          if (!s) return done(s);
          if (Log* l = catalog_.find_log(from.partition)) {
            l->update_metadata([&](TenureRow& row) { row.assignment = next.assignment; });
            catalog_.reassign_pieces(from, l->row());
          }
          if (const auto it = segments_.needed_from().find(from); it != segments_.needed_from().end()) {
            segments_.set_needed(next, it->second);
            segments_.forget_needed(from);
          }
          checkpoints_.write_images(done);
        });
  });
  return ok();
}

base::Status Tenures::set_aside(const TenureId& id, bool whole, Done done) {
  Log* log = catalog_.find_log(id);
  if (log == nullptr) return no_tenure();
  if (!catalog_.mark_busy(id.partition)) return busy_error();
  log->close();
  applier_.drain([this, id, whole, done = catalog_.unbusy(id.partition, std::move(done))](const base::Status& s) {
    if (!s) return done(s);
    change_state(id, RowState::aside, done, whole);
  });
  return ok();
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): a function moved into a function is not lost

base::Status Tenures::drop(const TenureId& id, Done done) {
  if (catalog_.find_row(id) == nullptr) return no_tenure();
  if (!catalog_.mark_busy(id.partition)) return busy_error();
  if (Log* log = catalog_.find_log(id)) log->close();
  const auto to_trash = [this, id, done = catalog_.unbusy(id.partition, std::move(done))](const base::Status& s) {
    if (!s) return done(s);
    const auto dropped = [this, id, done](const base::Status& t) {
      if (t) {
        segments_.forget_needed(id);
        base::log(base::Level::notice, "dropped",
                  {{"partition", model::to_string(id.partition)}, {"assignment", model::to_string(id.assignment)}});
      }
      done(t);
    };
    change_state(id, RowState::trash, dropped, !applier_.has_unapplied(id.partition));
  };
  // A full index may need this replica's space before it can apply anything. Purging then skips its unapplied records.
  applier_.drain(to_trash, true);
  return ok();
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): a function moved into a function is not lost

base::Status Tenures::ingest(const TenureId& id, Chunk chunk, Done done) {
  if (!chunk.records.empty()) done = changes_.bypassing(id.partition, std::move(done));
  Log* log = catalog_.find_log(id);
  if (log == nullptr) return no_tenure();
  if (health_.failed() || health_.closing() || !log->open())
    return base::fail(Code::unavailable, "this replica no longer accepts writes");
  if (health_.read_only()) return base::fail(Code::read_only, health_.read_only_reason());
  TRY_ASSIGN(const auto info, wire::check_records(chunk.records, log->row().interval));
  if (!info.inside) return base::fail(Code::invalid, "a key is outside the partition");
  // It goes past the overlay: whatever is there may be older than this.
  if (log->quorum())
    log->note_ingest();
  else
    catalog_.raise_highest(info.highest);
  readers_.begin_ingest();
  done = [this, done = std::move(done)](const base::Status& s) {
    readers_.end_ingest();
    if (done) done(s);
  };
  auto shared = std::make_shared<Chunk>(std::move(chunk));
  if (log->indexed()) {
    ingest_now(id, std::move(shared), std::move(done));
    return ok();
  }
  applier_.drain([this, id, shared, done = std::move(done)](const base::Status& s) {
    if (!s) return done(s);
    ingest_now(id, shared, done);
  });
  return ok();
}

void Tenures::ingest_now(const TenureId& id, std::shared_ptr<Chunk> chunk, Done done) {
  struct Result {
    TenureRow row;
    std::map<model::ExtentId, ExtentRow> extents;
  };
  auto result = std::make_shared<Result>();
  auto task = [id, chunk, result, top = catalog_.highest(),
               compression = catalog_.compression()](WriteTxn& txn) -> base::Status {
    TRY_ASSIGN(auto found, read_tenure(txn, id));
    if (!found || found->state != RowState::live) return no_tenure();
    auto& row = result->row = std::move(*found);
    if (row.fill_snapshot != chunk->snapshot) {
      row.fill_snapshot = chunk->snapshot;
      row.fill_to.clear();
      row.fill_all = false;
    }
    const bool known = row.fill_all || (!row.fill_to.empty() && chunk->through_key <= row.fill_to);
    if (known && !chunk->last) return ok();
    for (const auto& part : row.parts) {
      RecordKey keys(part.extent);
      TRY_ASSIGN(auto extent, read_extent(txn, part.extent));
      wire::RecordReader in(chunk->records);
      Piece* piece = nullptr;
      for (model::RecordView r; in.next(r);) {
        if (!part.interval.contains(r.key)) continue;
        if (piece == nullptr || !piece->interval.contains(r.key)) piece = extent.find(r.key);
        if (piece == nullptr || piece->freeing())
          return base::fail(Code::corrupt, "index: a replica's key range is missing from its extent");
        auto put = put_record(txn, keys, r, piece->counts, compression.of(row.table));
        if (!put) return base::fail(std::move(put).error());
      }
      TRY(write_extent(txn, part.extent, extent));
      result->extents[part.extent] = std::move(extent);
    }
    row.hollow = true;
    row.fill_to = std::max(row.fill_to, chunk->through_key);
    row.fill_all = row.fill_all || chunk->last;
    // These versions are in no log: after a restart the state row alone says that they were seen.
    TRY_ASSIGN(auto meta, read_meta(txn));
    CHECK(meta);
    if (top > meta->highest) {
      meta->highest = top;
      TRY(write_meta(txn, *meta));
    }
    CRASH_POINT("ingest.before_commit");
    return write_tenure(txn, row);
  };
  auto ingested = [this, id, result, done = std::move(done)](const base::Status& s) {
    bool first = false;
    if (s) {
      catalog_.update_metadata(id, [&](TenureRow& row) {
        first = result->row.hollow && !row.hollow && !checkpoints_.stop_expecting(id);
        row.fill_snapshot = result->row.fill_snapshot;
        row.fill_to = result->row.fill_to;
        row.hollow = result->row.hollow;
        row.fill_all = result->row.fill_all;
      });
      catalog_.update_extents(result->extents);
    }
    // A lost index is made again from the journal: that the journal does not have all of it must stand there first.
    if (first) return checkpoints_.write_images_soon(done);
    if (done) done(s);
  };
  index_writer_.group_txn(task, std::move(ingested), chunk->records.size());
}

base::Status Tenures::mark_whole(const TenureId& id, Done done) {
  if (catalog_.find_row(id) == nullptr) return no_tenure();
  const uint64_t healed = journal_.durable().sequence;
  applier_.drain([this, id, healed, done = std::move(done)](const base::Status& drained) {
    if (!drained) return done(drained);
    index_writer_.group_txn(
        [id, healed](WriteTxn& txn) -> base::Status {
          TRY_ASSIGN(auto row, read_tenure(txn, id));
          if (!row) return no_tenure();
          row->whole = true;
          row->healed = healed;
          return write_tenure(txn, *row);
        },
        [this, id, healed, done](const base::Status& s) {
          if (s)
            catalog_.update_metadata(id, [&](TenureRow& row) {
              if (!row.whole) lost_places_++;
              row.whole = true;
              row.healed = healed;
            });
          if (done) done(s);
        });
  });
  return ok();
}

}  // namespace cantle::store
