#include "cmd/partd/engine/index/expiry_indexer.h"

#include <memory>
#include <optional>
#include <utility>

#include "cmd/partd/engine/index/sweeper.h"
#include "lib/store/index/content.h"

namespace cantle::store {
namespace {

// Per transaction. Each entry can change a page of its own.
constexpr size_t kIndexerRowsMax = 8192, kIndexerEntriesMax = 2048;

// Adds the entries of the next records from `from` on that expire by `until`. Returns the key to continue from.
base::Result<std::optional<std::string>> index_more(WriteTxn& txn, model::ExtentId extent, const ExtentRow& row,
                                                    const std::string& from, base::WallMs until) {
  std::vector<ExpiryEntry> entries;
  std::optional<std::string> next;
  size_t rows = 0;
  const auto visit = [&](const RowAt& at) -> base::Result<bool> {
    if (rows++ == kIndexerRowsMax || entries.size() == kIndexerEntriesMax)
      next = at.key;
    else if (const auto ms = at.row.live_expiry(); ms != 0 && ms <= until)
      entries.push_back({ms, std::string(at.key)});
    return !next;
  };
  for (const auto& piece : row.pieces)
    if (!next && earliest_expiry(piece) != kNoExpiry)
      TRY(each_row(txn, {extent, piece.interval.intersect({from, ""})}, false, visit));
  RecordKey keys(extent);
  for (const auto& entry : entries) TRY(move_expiry(txn, keys.of(entry.key), 0, entry.expires_ms));
  return next;
}

}  // namespace

base::Status ExpiryIndexer::start() {
  const auto reader = catalog_.index()->reader();
  TRY(reader->renew());
  TRY_ASSIGN(orphans_, extents_with_expiries(*reader));
  std::erase_if(orphans_, [this](model::ExtentId extent) { return catalog_.extents().contains(extent); });
  return base::ok();
}

void ExpiryIndexer::tick() {
  if (!may_write()) return;
  if (!orphans_.empty()) return free_orphan();
  if (!catalog_.expiries().unindexed().empty()) health_.read_only() ? build_expired() : build();
}

void ExpiryIndexer::run(std::function<base::Status(WriteTxn&, Extents&)> task, std::function<void()> done) {
  busy_ = true;
  const auto changed = std::make_shared<Extents>();
  index_writer_.index_txn(
      [changed, task = std::move(task)](WriteTxn& txn) -> base::Status {
        TRY(task(txn, *changed));
        for (const auto& [extent, row] : *changed) TRY(write_extent(txn, extent, row));
        return base::ok();
      },
      [this, changed, done = std::move(done)](const base::Status& s) {
        busy_ = false;
        if (s) catalog_.update_extents(*changed);
        if (s && done) done();
      });
}

void ExpiryIndexer::free_orphan() {
  const auto freed = std::make_shared<bool>();
  run(
      [freed, extent = orphans_.back()](WriteTxn& txn, Extents&) -> base::Status {
        TRY_ASSIGN(*freed, free_expiries(txn, extent, kIndexerEntriesMax));
        return base::ok();
      },
      [this, freed] {
        if (*freed) orphans_.pop_back();
      });
}

void ExpiryIndexer::build() {
  run([extent = *catalog_.expiries().unindexed().begin()](WriteTxn& txn, Extents& changed) -> base::Status {
    auto& row = changed[extent];
    TRY_ASSIGN(row, read_extent(txn, extent));
    if (row.expiry_indexed) return base::ok();
    TRY_ASSIGN(auto next, index_more(txn, extent, row, row.expiry_indexed_to, kNoExpiry));
    row.expiry_indexed = !next;
    row.expiry_indexed_to = std::move(next).value_or("");
    return base::ok();
  });
}

// A full disk has no room for all entries, but expiry must still free space. So the extents are read in turn, and only
// the records that have expired get an entry.
void ExpiryIndexer::build_expired() {
  const auto& extents = catalog_.expiries().unindexed();
  const auto found = extents.lower_bound(expired_extent_);
  const auto extent = found != extents.end() ? *found : *extents.begin();
  if (std::exchange(expired_extent_, extent) != extent) expired_from_.clear();
  const auto next = std::make_shared<std::optional<std::string>>();
  run(
      [next, extent, from = expired_from_, now = env_.clock.wall_ms()](WriteTxn& txn, Extents&) -> base::Status {
        TRY_ASSIGN(const auto row, read_extent(txn, extent));
        TRY_ASSIGN(*next, index_more(txn, extent, row, from, now));
        return base::ok();
      },
      [this, next] {
        expired_from_ = next->value_or("");
        if (!*next) expired_extent_.value++;
      });
}

void ExpiryIndexer::tidy(const Part& part, const ExpiryEntry& from, std::vector<ExpiryEntry> stale) {
  if (!may_write()) return;
  run([part, from, stale = std::move(stale)](WriteTxn& txn, Extents& changed) -> base::Status {
    TRY_ASSIGN(const bool damaged, erase_damaged_expiry(txn, part, from, kSweepPageRows));
    if (damaged) {
      TRY_ASSIGN(const auto extents, read_extents(txn));
      for (const auto& [extent, row] : extents) changed[extent].pieces = row.pieces;
      return base::ok();
    }
    RecordKey keys(part.extent);
    for (const auto& entry : stale) {
      TRY_ASSIGN(const auto stored, read_row(txn, keys, entry.key));
      TRY(move_expiry(txn, keys.of(entry.key), entry.expires_ms, stored ? stored->live_expiry() : 0));
    }
    auto& row = changed[part.extent];
    TRY_ASSIGN(row, read_extent(txn, part.extent));
    for (auto& piece : row.pieces)
      if (row.expiry_indexed && !piece.interval.intersect(part.interval).empty())
        TRY(raise_earliest_expiry(txn, part.extent, piece));
    return base::ok();
  });
}

}  // namespace cantle::store
