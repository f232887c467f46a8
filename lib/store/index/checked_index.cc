#include "lib/store/index/checked_index.h"

#include <algorithm>
#include <mutex>
#include <utility>

#include "lib/store/index/row_checksum.h"
#include "lib/store/index/rows.h"

namespace cantle::store {
namespace {

using base::ok;
using model::Interval;
using MaybeRow = std::optional<KeyValue>;
using MaybeValue = std::optional<std::string_view>;

constexpr size_t kMigrateBytesMax = size_t{4} << 20;  // per transaction

std::string key_after(std::string_view key) { return std::string(key) + '\0'; }
Interval single_key(std::string_view key) { return {std::string(key), key_after(key)}; }
Interval gap_between(const MaybeRow& low, const MaybeRow& high) {
  return {low ? key_after(low->key) : "", high ? std::string(high->key) : ""};
}

// The damage that this process has found in one index. Thread-safe.
class DamageLog {
 public:
  explicit DamageLog(std::unique_ptr<Index> raw) : raw_(std::move(raw)) {}
  Index& raw() { return *raw_; }

  base::Error condemn(const std::string& why) {
    raw_->condemn(why);
    return {base::Code::corrupt, why};
  }
  void note(const Interval& keys) {
    const std::lock_guard lock(mutex_);
    if (noted_.size() < kDamagedRangesMax) add_range(noted_, keys);
  }
  std::vector<Interval> noted() {
    const std::lock_guard lock(mutex_);
    return noted_;
  }
  void loaded(const IndexHeader& header) {
    const std::lock_guard lock(mutex_);
    if (!header_) header_ = header;
  }
  void committed(const IndexHeader& header, const std::vector<Interval>& handled) {
    const std::lock_guard lock(mutex_);
    header_ = header;
    for (const auto& keys : handled) remove_range(noted_, keys);
  }
  IndexHealth health() {
    auto health = raw_->health();
    const std::lock_guard lock(mutex_);
    if (!header_) return health;
    health.checksummed = header_->complete();
    health.needs_quarantine = header_->enabled() && !noted_.empty();
    health.damaged = header_->quarantined;
    for (const auto& keys : noted_) add_range(health.damaged, keys);
    return health;
  }

 private:
  std::unique_ptr<Index> raw_;
  std::mutex mutex_;
  std::optional<IndexHeader> header_;  // as last committed
  std::vector<Interval> noted_;        // not quarantined yet
};

// Checks the rows of one snapshot or write transaction.
class RowChecker final : public Integrity {
 public:
  // Where a search ended. The cursor is on the damaged row, else on the exact match, else on `before`.
  struct Landing {
    MaybeRow before, at;
    bool exact = false, damaged = false;
  };

  RowChecker(std::shared_ptr<DamageLog> log, Source& raw, bool writes)
      : log_(std::move(log)), raw_(raw), writes_(writes) {}
  DamageLog& log() { return *log_; }
  bool writes() const override { return writes_; }
  const IndexHeader& header() const override { return header_; }
  bool header_changed() const { return header_changed_; }
  IndexHeader& change_header() override {
    header_changed_ = true;
    return header_;
  }
  base::Error condemn(const std::string& why) override { return log_->condemn(why); }
  void note(const Interval& keys) override { log_->note(keys); }
  std::vector<Interval> noted() override { return log_->noted(); }
  bool is_quarantined(std::string_view key) const override {
    return has_quarantine(Db::records) && quarantined(single_key(key));
  }

  base::Status load_header() {
    TRY_ASSIGN(const auto bytes, raw_.get(Db::meta, kIndexHeaderKey));
    if (!bytes) {
      TRY_ASSIGN(const auto cursor, raw_.cursor(Db::meta));
      TRY_ASSIGN(const auto last, cursor->seek_before(""));
      if (last && last->key == kMovedStateKey) return base::fail(log_->condemn("index: the header row is missing"));
      return ok();
    }
    if (!bytes->empty() && *bytes == header_bytes_) return ok();
    auto header = decode_index_header(*bytes);
    if (!header)
      return base::fail(header.error().code == base::Code::corrupt ? log_->condemn(header.error().text)
                                                                   : header.error());
    header_ = std::move(*header);
    header_bytes_ = *bytes;
    log_->loaded(header_);
    return ok();
  }

  bool key_ok(Db db, const KeyValue& row) const { return !header_.covers(db, row.key) || key_intact(db, row); }
  bool value_ok(Db db, const KeyValue& row) const { return !header_.covers(db, row.key) || value_intact(row); }
  std::string_view payload(Db db, const KeyValue& row) const {
    return header_.covers(db, row.key) ? row.value.substr(kRowChecksumBytes) : row.value;
  }
  bool moved(Db db, std::string_view key) const {
    return db == Db::meta && header_.enabled() && key == kIndexHeaderKey;
  }
  bool has_quarantine(Db db) const { return db == Db::records && !writes_ && !header_.quarantined.empty(); }
  bool quarantined(const Interval& keys) const {
    return std::any_of(header_.quarantined.begin(), header_.quarantined.end(),
                       [&](const Interval& range) { return !range.intersect(keys).empty(); });
  }

  base::Error out_of_order() { return log_->condemn("index: keys are out of order"); }
  // Fails unless the index stays usable with these keys damaged.
  base::Status found_damage(Db db, const Interval& keys) {
    if (db == Db::samples) return ok();
    if (db != Db::records)
      return base::fail(log_->condemn(db == Db::series ? "index: deduplication row: wrong checksum"
                                                       : "index: catalog row: wrong checksum"));
    if (keys.empty()) return base::fail(out_of_order());
    log_->note(keys);
    return ok();
  }

  // A binary search that a damaged leaf key misleads ends next to that key. One that a damaged branch key misleads ends
  // between two rows that do not enclose the wanted key.
  base::Result<Landing> search(Cursor& cursor, Db db, std::string_view key) {
    Landing l;
    TRY_ASSIGN(l.at, cursor.seek(key));
    l.damaged = l.at && !key_ok(db, *l.at);
    l.exact = !l.damaged && l.at && l.at->key == key;
    if (l.damaged || l.exact || key.empty()) return l;
    TRY_ASSIGN(l.before, l.at ? cursor.prev() : cursor.seek_before(""));
    l.damaged = l.before && !key_ok(db, *l.before);
    if (!l.damaged && ((l.at && l.at->key < key) || (l.before && l.before->key >= key)))
      return base::fail(out_of_order());
    return l;
  }

  // The keys that the damaged row under the cursor could have had. Moves the cursor.
  base::Result<Interval> gap_around(Cursor& cursor, Db db) const {
    TRY_ASSIGN(auto low, cursor.prev());
    while (low && !key_ok(db, *low)) {
      TRY_ASSIGN(low, cursor.prev());
    }
    TRY_ASSIGN(auto high, low ? cursor.next() : cursor.seek(""));
    while (high && !key_ok(db, *high)) {
      TRY_ASSIGN(high, cursor.next());
    }
    return gap_between(low, high);
  }

  // `found` may receive a cursor on the row.
  base::Result<MaybeValue> get(Db db, std::string_view key, std::unique_ptr<Cursor>* found = nullptr) {
    if (moved(db, key)) {
      TRY_ASSIGN(const auto state, raw_.get(db, kMovedStateKey));
      if (!state) return base::fail(log_->condemn("index: the state row is missing"));
      return state;
    }
    if (!header_.checks(db)) return raw_.get(db, key);
    if (db == Db::records && is_quarantined(key)) return base::fail(record_damage());
    if (!writes_) {  // a hit needs no cursor
      TRY_ASSIGN(const auto value, raw_.get(db, key));
      if (value && key_ok(db, {key, *value}) && value_ok(db, {key, *value})) return payload(db, {key, *value});
    }
    return look_up(db, key, found);
  }

  // In a write transaction, removes the damaged rows that are in the way.
  base::Result<MaybeValue> look_up(Db db, std::string_view key, std::unique_ptr<Cursor>* found = nullptr) {
    for (;;) {
      TRY_ASSIGN(auto cursor, raw_.cursor(db));
      TRY_ASSIGN(const auto l, search(*cursor, db, key));
      if (!l.damaged && !l.exact) return std::nullopt;
      if (l.exact && value_ok(db, *l.at)) {
        if (found != nullptr) *found = std::move(cursor);
        return payload(db, *l.at);
      }
      TRY_ASSIGN(const auto keys, l.exact ? single_key(key) : gap_around(*cursor, db));
      TRY(found_damage(db, keys));
      if (!writes_) return base::fail(record_damage());
      if (db == Db::records) TRY(quarantine(keys));
      TRY_ASSIGN(cursor, raw_.cursor(db));  // a new cursor repeats the search exactly
      TRY(search(*cursor, db, key));
      TRY(cursor->erase());
    }
  }

  base::Status quarantine(const Interval& keys) override {
    add_range(change_header().quarantined, keys);
    if (header_.quarantined.size() <= kDamagedRangesMax) return ok();
    return base::fail(log_->condemn("index: more than " + std::to_string(kDamagedRangesMax) + " damaged key ranges"));
  }

  base::Result<std::unique_ptr<Cursor>> cursor(Db db);

 private:
  std::shared_ptr<DamageLog> log_;
  Source& raw_;
  bool writes_, header_changed_ = false;
  IndexHeader header_;
  std::string header_bytes_;
};

class CheckedCursor final : public Cursor {
 public:
  CheckedCursor(RowChecker& checker, Db db, std::unique_ptr<Cursor> raw)
      : checker_(checker), db_(db), raw_(std::move(raw)) {}

  void limit_checks(std::string_view begin, std::string_view end) override {
    begin_ = begin;
    end_ = end;
  }
  base::Result<MaybeRow> seek(std::string_view key) override {
    row_.reset();
    if (key.empty() || db_ == Db::samples) return arrive(raw_->seek(key), true, key);
    if (!end_.empty() && begin_ == end_) {  // the caller skips damage; a misled search must not repeat keys
      auto row = arrive(raw_->seek(key), true, key);
      while (row && *row && (*row)->key < key) row = next();
      return row;
    }
    TRY_ASSIGN(const auto l, search(key));
    if (l.exact) return arrive(l.at, true, key);
    return arrive(l.before ? raw_->next() : raw_->seek(""), true, key);
  }
  base::Result<MaybeRow> seek_before(std::string_view key) override {
    row_.reset();
    if (key.empty() || db_ == Db::samples) return arrive(raw_->seek_before(key), false, key);
    TRY_ASSIGN(const auto l, search(key));
    row_ = l.at;
    return arrive(l.exact ? raw_->prev() : l.before, false, key);
  }
  base::Result<MaybeRow> next() override { return row_ ? arrive(raw_->next(), true, row_->key) : MaybeRow(); }
  base::Result<MaybeRow> prev() override { return row_ ? arrive(raw_->prev(), false, row_->key) : MaybeRow(); }

 private:
  base::Result<RowChecker::Landing> search(std::string_view key) {
    if (checker_.writes()) TRY(checker_.look_up(db_, key));
    TRY_ASSIGN(const auto l, checker_.search(*raw_, db_, key));
    if (!l.damaged) return l;
    TRY_ASSIGN(const auto keys, checker_.gap_around(*raw_, db_));
    TRY(checker_.found_damage(db_, keys));
    return base::fail(record_damage());
  }

  // Checks the row that a move from the key `from` has reached, and the keys that it has passed.
  base::Result<MaybeRow> arrive(base::Result<MaybeRow> moved, bool forward, std::string_view from) {
    for (bool skipped = false;; moved = forward ? raw_->next() : raw_->prev()) {
      if (!moved) return moved;
      const MaybeRow& row = *moved;
      if (row && !checker_.key_ok(db_, *row)) {
        skipped = true;
        continue;
      }
      if (row && row_ && (forward ? row->key <= row_->key : row->key >= row_->key))
        return base::fail(checker_.out_of_order());
      if (std::exchange(skipped, false)) TRY(pass_damage(forward ? gap_between(row_, row) : gap_between(row, row_)));
      row_ = row;
      if (!row || checker_.value_ok(db_, *row)) break;
      TRY(pass_damage(single_key(row->key)));
    }
    if (checker_.has_quarantine(db_)) {
      const Interval passed = forward ? Interval{std::string(from), row_ ? key_after(row_->key) : ""}
                                      : Interval{row_ ? std::string(row_->key) : "", std::string(from)};
      if (checker_.quarantined(within_limits(passed))) return base::fail(record_damage());
    }
    if (!row_) return std::nullopt;
    return KeyValue{row_->key, checker_.payload(db_, *row_)};
  }

  base::Status pass_damage(const Interval& keys) {
    TRY(checker_.found_damage(db_, keys));
    if (db_ == Db::samples || checker_.writes() || within_limits(keys).empty()) return ok();
    return base::fail(record_damage());
  }
  Interval within_limits(const Interval& keys) const {
    return keys.intersect({std::string(begin_), std::string(end_)});
  }

  RowChecker& checker_;
  Db db_;
  std::unique_ptr<Cursor> raw_;
  std::string_view begin_, end_;
  MaybeRow row_;  // the last row with an intact key
};

base::Result<std::unique_ptr<Cursor>> RowChecker::cursor(Db db) {
  auto raw = raw_.cursor(db);
  if (!raw || !header_.checks(db)) return raw;
  return std::make_unique<CheckedCursor>(*this, db, std::move(*raw));
}

class CheckedReader final : public Reader {
 public:
  explicit CheckedReader(const std::shared_ptr<DamageLog>& log)
      : raw_(log->raw().reader()), checker_(log, *raw_, false) {}
  ~CheckedReader() override { raw_.reset(); }  // before the index, which checker_ keeps alive

  base::Status renew() override {
    TRY(raw_->renew());
    auto loaded = checker_.load_header();
    if (!loaded) raw_->reset();
    return loaded;
  }
  void reset() override { raw_->reset(); }
  bool active() const override { return raw_->active(); }
  std::optional<uint64_t> snapshot_id() const override { return raw_->snapshot_id(); }
  base::Result<MaybeValue> get(Db db, std::string_view key) override { return checker_.get(db, key); }
  base::Result<std::unique_ptr<Cursor>> cursor(Db db) override { return checker_.cursor(db); }
  void report_damage(std::string_view key) override { checker_.log().note(single_key(key)); }
  bool resident(Db db, std::string_view key) override { return raw_->resident(db, key); }
  void prefetch(Db db, std::string_view key) override { raw_->prefetch(db, key); }
  void prefetch_value(std::string_view value) override { raw_->prefetch_value(value); }
  void fetch_values(std::span<std::string_view> values) override { raw_->fetch_values(values); }
  const PageSearch* page_search(Db db) override { return raw_->page_search(db); }
  Integrity* integrity() override { return &checker_; }

 private:
  std::unique_ptr<Reader> raw_;
  RowChecker checker_;
};

class CheckedTxn final : public WriteTxn {
 public:
  CheckedTxn(std::shared_ptr<DamageLog> log, std::unique_ptr<WriteTxn> raw)
      : raw_(std::move(raw)), checker_(std::move(log), *raw_, true) {}
  ~CheckedTxn() override {
    found_.reset();
    raw_.reset();  // before the index, which checker_ keeps alive
  }
  base::Status start() { return checker_.load_header(); }

  // A flush updates rows in key order, so the next one is often on the page of the last. Only an intact row is accepted
  // from that shortcut: inserts and deletes search from the root, so that path has to be checked for them.
  base::Result<MaybeValue> get(Db db, std::string_view key) override {
    took_shortcut_ = std::exchange(searched_db_, db) == db && found_ != nullptr;
    searched_key_ = key;
    if (took_shortcut_) {
      TRY_ASSIGN(const auto row, found_->seek(key));
      if (row && row->key == key && checker_.key_ok(db, *row) && checker_.value_ok(db, *row))
        return checker_.payload(db, *row);
    }
    took_shortcut_ = false;
    found_.reset();
    return checker_.get(db, key, &found_);
  }
  base::Result<std::unique_ptr<Cursor>> cursor(Db db) override {
    if (db == searched_db_) found_.reset();  // the new cursor may delete damaged rows
    return checker_.cursor(db);
  }
  void report_damage(std::string_view key) override { checker_.log().note(single_key(key)); }
  void prefetch(Db db, std::string_view key) override { raw_->prefetch(db, key); }
  void prefetch_value(std::string_view value) override { raw_->prefetch_value(value); }
  Integrity* integrity() override { return &checker_; }

  base::Status put(Db db, std::string_view key, std::string_view value) override {
    if (checker_.moved(db, key)) {
      found_.reset();
      return raw_->put(db, kMovedStateKey, value);
    }
    if (checker_.header().checks(db) && checker_.header().covers(db, key)) {
      checksum_row(db, key, value, buffer_);
      value = buffer_;
    }
    if (found_ && db == searched_db_ && key == searched_key_) {
      TRY_ASSIGN(const bool replaced, found_->replace({key, value}));
      if (replaced) {
        searched_key_.clear();
        return ok();
      }
    }
    TRY(check_path(db, key));
    return raw_->put(db, key, value);
  }
  base::Status del(Db db, std::string_view key) override {
    TRY(check_path(db, key));
    return raw_->del(db, key);
  }
  base::Status commit() override {
    found_.reset();
    if (checker_.header_changed()) TRY(raw_->put(Db::meta, kIndexHeaderKey, encode_index_header(checker_.header())));
    TRY(raw_->commit());
    checker_.log().committed(checker_.header(), handled_);
    return ok();
  }

  base::Status add_checksums(uint32_t rows_max) override {
    found_.reset();
    if (checker_.header().enabled() && checker_.header().complete()) return ok();
    if (!checker_.header().enabled()) {
      TRY_ASSIGN(const auto state, raw_->get(Db::meta, kIndexHeaderKey));
      if (!state) return base::fail(base::Code::invalid, "the index has no state row");
      TRY(raw_->put(Db::meta, kMovedStateKey, std::string(*state)));
      // These go first, so that an older direct reader fails on them before it can misread a record.
      std::string next;
      do {
        TRY_ASSIGN(next, migrate(Db::partitions, next, UINT32_MAX));
      } while (!next.empty());
    }
    auto& header = checker_.change_header();
    header.format = IndexHeader::kChecksummed;
    for (; !header.complete(); header.next_db++) {
      const auto db = static_cast<Db>(header.next_db);
      if (!takes_checksums(db) || db == Db::partitions) continue;
      TRY_ASSIGN(header.next_key, migrate(db, header.next_key, rows_max));
      if (!header.next_key.empty()) return ok();
    }
    // Overwriting a record with undetected damage subtracts the wrong hash, so the sums are computed again.
    TRY_ASSIGN(auto extents, read_extents(*this));
    for (auto& [extent, row] : extents) {
      for (auto& piece : row.pieces) {
        piece.counts = {};
        piece.counts.all = false;
      }
      TRY(write_extent(*this, extent, row));
    }
    return ok();
  }

  base::Status quarantine_damage() override {
    found_.reset();
    if (!checker_.header().enabled()) return ok();
    for (auto& keys : checker_.log().noted()) {
      if (std::any_of(handled_.begin(), handled_.end(), [&](const Interval& h) { return h.contains(keys); })) continue;
      TRY(checker_.look_up(Db::records, keys.begin));
      TRY(checker_.quarantine(keys));
      handled_.push_back(std::move(keys));
    }
    return ok();
  }

  base::Status lift_quarantine(const Interval& keys) override {
    TRY(quarantine_damage());
    if (checker_.header().enabled()) remove_range(checker_.change_header().quarantined, keys);
    handled_.push_back(keys);
    return ok();
  }

 private:
  // A write that a damaged key misleads would leave the old row in place, with a valid checksum.
  base::Status check_path(Db db, std::string_view key) {
    found_.reset();
    if (checker_.header().checks(db) && (took_shortcut_ || db != searched_db_ || key != searched_key_))
      TRY(checker_.look_up(db, key));
    searched_key_.clear();
    return ok();
  }

  base::Status put_checksummed(Db db, std::string_view key, std::string_view value) {
    checksum_row(db, key, value, buffer_);
    return raw_->put(db, key, buffer_);
  }

  // Returns the key to continue from, or "" at the end of the database.
  base::Result<std::string> migrate(Db db, const std::string& from, uint32_t rows_max) {
    std::vector<std::pair<std::string, std::string>> rows;
    TRY_ASSIGN(auto cursor, raw_->cursor(db));
    TRY_ASSIGN(auto row, cursor->seek(from));
    for (size_t bytes = 0; row && rows.size() < rows_max && bytes < kMigrateBytesMax;) {
      rows.emplace_back(row->key, row->value);
      bytes += row->value.size();
      TRY_ASSIGN(row, cursor->next());
      if (row && row->key <= rows.back().first) return base::fail(checker_.out_of_order());
    }
    std::string next(row ? row->key : "");
    cursor.reset();
    for (const auto& [key, value] : rows) TRY(put_checksummed(db, key, value));
    return next;
  }

  std::unique_ptr<WriteTxn> raw_;
  RowChecker checker_;
  std::vector<Interval> handled_;  // noted damage that the commit resolves
  Db searched_db_ = Db::meta;      // the last lookup, if nothing was written since
  std::string searched_key_, buffer_;
  std::unique_ptr<Cursor> found_;  // on the row that the last lookup found
  bool took_shortcut_ = false;
};

class CheckedIndex final : public Index {
 public:
  explicit CheckedIndex(std::unique_ptr<Index> raw) : log_(std::make_shared<DamageLog>(std::move(raw))) {}

  base::Result<std::unique_ptr<WriteTxn>> begin() override {
    TRY_ASSIGN(auto raw, log_->raw().begin());
    auto txn = std::make_unique<CheckedTxn>(log_, std::move(raw));
    TRY(txn->start());
    return txn;
  }
  std::unique_ptr<Reader> reader() override { return std::make_unique<CheckedReader>(log_); }
  IndexHealth health() override { return log_->health(); }
  bool cold() const override { return log_->raw().cold(); }
  void condemn(std::string_view why) override { log_->raw().condemn(why); }
  base::Result<bool> compact(Compaction& progress) override { return log_->raw().compact(progress); }
  base::Result<IndexSpace> space(bool count_free) override { return log_->raw().space(count_free); }
  int check_readers() override { return log_->raw().check_readers(); }
  std::vector<ReaderInfo> readers() override { return log_->raw().readers(); }

 private:
  std::shared_ptr<DamageLog> log_;
};

}  // namespace

std::unique_ptr<Index> with_checksums(std::unique_ptr<Index> raw) {
  return std::make_unique<CheckedIndex>(std::move(raw));
}

}  // namespace cantle::store
