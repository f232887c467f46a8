#include "lib/store/index/runs/run_index.h"

#include <mutex>
#include <utility>

#include "lib/common/base/testing.h"
#include "lib/store/index/runs/batch_lookup.h"
#include "lib/store/index/runs/run_builder.h"
#include "lib/store/index/runs/run_eraser.h"
#include "lib/store/index/runs/run_merge.h"

namespace cantle::store {
namespace {

// What an index shares with its readers and transactions, which may outlive it. Thread-safe.
class SharedRuns {
 public:
  explicit SharedRuns(std::unique_ptr<Index> tree) : tree_(std::move(tree)) {}
  Index& tree() { return *tree_; }
  std::shared_ptr<const RunList> list() {
    const std::lock_guard lock(mutex_);
    return list_;
  }
  // Readers and the writer race, so only a commit replaces a list that is known.
  void publish(const RunList& list, bool committed) {
    const std::lock_guard lock(mutex_);
    if (committed || !list_) list_ = std::make_shared<const RunList>(list);
  }

 private:
  std::unique_ptr<Index> tree_;
  std::mutex mutex_;
  std::shared_ptr<const RunList> list_;
};

base::Result<std::unique_ptr<Cursor>> cursor_with_runs(RunReader& runs, Db db) {
  auto tree = runs.tree().cursor(db);
  if (!tree || db != Db::records || runs.runs().empty()) return tree;
  return std::make_unique<MergedCursor>(runs, 0, runs.runs().size(), std::move(*tree));
}

void prefetch_with_runs(RunReader& runs, Db db, std::string_view key) {
  db == Db::records ? runs.prefetch(key) : runs.tree().prefetch(db, key);
}

class RunSnapshot final : public Reader {
 public:
  explicit RunSnapshot(std::shared_ptr<SharedRuns> shared)
      : shared_(std::move(shared)), tree_(shared_->tree().reader()), runs_(*tree_, shared_->tree()) {}

  base::Status renew() override {
    fetched_.clear();
    TRY(tree_->renew());
    auto loaded = runs_.load();
    if (!loaded) tree_->reset();
    if (loaded && !std::exchange(published_, true)) shared_->publish(runs_.list(), false);
    return loaded;
  }
  void reset() override { tree_->reset(); }
  bool active() const override { return tree_->active(); }
  std::optional<uint64_t> snapshot_id() const override { return tree_->snapshot_id(); }

  base::Result<std::optional<std::string_view>> get(Db db, std::string_view key) override {
    if (db != Db::records) return tree_->get(db, key);
    if (const auto* row = fetched_.find(key)) return *row;
    TRY_ASSIGN(const auto hit, runs_.find(key));
    if (!hit) return tree_->get(db, key);
    auto& integrity = *tree_->integrity();
    if (!hit->block.intact) integrity.note(block_keys(runs_.runs()[hit->run], hit->block));
    if (!hit->block.intact || integrity.is_quarantined(key)) return base::fail(record_damage());
    return hit->value;
  }
  base::Result<std::unique_ptr<Cursor>> cursor(Db db) override { return cursor_with_runs(runs_, db); }
  void report_damage(std::string_view key) override { tree_->report_damage(key); }
  // Probing the filters and blocks of every run would cost more than handing the read to another thread.
  bool resident(Db db, std::string_view key) override {
    return !(db == Db::records && runs_.covers(key)) && tree_->resident(db, key);
  }
  void prefetch(Db db, std::string_view key) override { prefetch_with_runs(runs_, db, key); }
  void fetch(std::span<const std::string> keys) override { fetched_.fetch(keys); }

 private:
  std::shared_ptr<SharedRuns> shared_;
  std::unique_ptr<Reader> tree_;
  RunReader runs_;
  BatchLookup fetched_{*tree_, runs_};
  bool published_ = false;
};

class RunTxn final : public WriteTxn {
 public:
  RunTxn(std::shared_ptr<SharedRuns> shared, std::unique_ptr<WriteTxn> tree)
      : shared_(std::move(shared)), tree_(std::move(tree)), runs_(*tree_, shared_->tree()), eraser_(*tree_, runs_) {}
  base::Status start() {
    TRY(runs_.load());
    shared_->publish(runs_.list(), false);
    had_list_ = needs_list();
    if (!runs_.runs().empty()) stored_list_ = encode_run_list(runs_.list());
    return base::ok();
  }

  base::Result<std::optional<std::string_view>> get(Db db, std::string_view key) override {
    if (db != Db::records) return tree_->get(db, key);
    TRY(make_visible(key));
    TRY_ASSIGN(const auto hit, eraser_.find(key));
    TRY_ASSIGN(const auto value, hit ? std::optional(hit->value) : tree_->get(db, key));
    found_bytes_ = value ? key.size() + value->size() : 0;
    return value;
  }
  base::Result<std::unique_ptr<Cursor>> cursor(Db db) override {
    if (db == Db::records) TRY(finish_run());
    return cursor_with_runs(runs_, db);
  }
  void report_damage(std::string_view key) override { tree_->report_damage(key); }
  void prefetch(Db db, std::string_view key) override { prefetch_with_runs(runs_, db, key); }
  Integrity* integrity() override { return tree_->integrity(); }

  base::Status put(Db db, std::string_view key, std::string_view value) override {
    if (db != Db::records) return tree_->put(db, key, value);
    TRY(make_visible(key));
    const uint64_t replaced = std::exchange(found_bytes_, 0);
    if (block_bytes_ == 0 || value.size() > kRunRowMax || !open_run(key)) {
      TRY(eraser_.erase(key));
      // LMDB merges nearly empty pages only on a delete.
      if (key.size() + value.size() < replaced / 2) TRY(tree_->del(db, key));
      return tree_->put(db, key, value);
    }
    runs_.list().runs.front().shadows += replaced;
    runs_.list().flushed += key.size() + value.size();
    return builder_->add({key, value});
  }
  base::Status del(Db db, std::string_view key) override {
    if (db == Db::records) {
      TRY(make_visible(key));
      TRY(eraser_.erase(key));
    }
    return tree_->del(db, key);
  }
  void write_run(uint32_t block_bytes) override {
    const auto& header = tree_->integrity()->header();
    block_bytes_ = header.enabled() && header.complete() ? block_bytes : 0;
  }
  base::Status merge_runs(const MergeStep& step) override {
    TRY(finish_run());
    merged_ = true;
    return advance_merges(*tree_, runs_, step);
  }

  base::Status commit() override {
    TRY(finish_run());
    if (stored_list_.empty() && runs_.runs().empty() && had_list_ == needs_list()) return tree_->commit();
    const auto list = encode_run_list(runs_.list());
    if (list == stored_list_) return tree_->commit();
    auto& integrity = *tree_->integrity();
    if (integrity.header().format < IndexHeader::kWithRuns) integrity.change_header().format = IndexHeader::kWithRuns;
    TRY(tree_->put(Db::meta, kRunListKey, list));
    if (merged_) CRASH_POINT("runs.before_merge_commit");
    TRY(tree_->commit());
    CRASH_POINT("runs.after_commit");
    shared_->publish(runs_.list(), true);
    return base::ok();
  }

  base::Status add_checksums(uint32_t rows_max) override { return tree_->add_checksums(rows_max); }
  base::Status quarantine_damage() override {
    TRY(discard_noted());
    return tree_->quarantine_damage();
  }
  base::Status lift_quarantine(const model::Interval& keys) override {
    TRY(discard_noted());
    return tree_->lift_quarantine(keys);
  }

 private:
  // Later formats need a list of runs too, even an empty one.
  bool needs_list() { return integrity()->header().format >= IndexHeader::kWithRuns; }
  // Prepares the newest run for a key after its last one. False if there are too many runs.
  bool open_run(std::string_view key) {
    if (builder_) return true;
    auto& list = runs_.list();
    if (list.runs.empty() || list.in_merge(0) || key <= list.runs.front().last) {
      if (list.runs.size() >= kSortedRunsMax) return false;
      list.runs.emplace(list.runs.begin())->id = list.next_id++;
    }
    builder_ = std::make_unique<RunBuilder>(*tree_, list.runs.front(), block_bytes_);
    return true;
  }
  base::Status finish_run() { return builder_ ? std::exchange(builder_, nullptr)->finish() : base::ok(); }
  base::Status make_visible(std::string_view key) {
    return builder_ && key <= builder_->last() ? finish_run() : base::ok();
  }
  base::Status discard_noted() {
    TRY(finish_run());
    for (const auto& keys : tree_->integrity()->noted()) TRY(eraser_.discard_damage_in(keys));
    return base::ok();
  }

  std::shared_ptr<SharedRuns> shared_;
  std::unique_ptr<WriteTxn> tree_;
  RunReader runs_;
  RunEraser eraser_;
  std::string stored_list_;  // empty if it had no runs
  uint32_t block_bytes_ = 0;
  std::unique_ptr<RunBuilder> builder_;  // of the newest run
  uint64_t found_bytes_ = 0;             // by the get that precedes a put
  bool merged_ = false, had_list_ = false;
};

class RunIndex final : public Index {
 public:
  explicit RunIndex(std::unique_ptr<Index> tree) : shared_(std::make_shared<SharedRuns>(std::move(tree))) {}

  base::Result<std::unique_ptr<WriteTxn>> begin() override {
    TRY_ASSIGN(auto tree, shared_->tree().begin());
    auto txn = std::make_unique<RunTxn>(shared_, std::move(tree));
    TRY(txn->start());
    return txn;
  }
  std::unique_ptr<Reader> reader() override { return std::make_unique<RunSnapshot>(shared_); }
  std::shared_ptr<const RunList> runs() override { return shared_->list(); }
  IndexHealth health() override { return shared_->tree().health(); }
  bool cold() const override { return shared_->tree().cold(); }
  void condemn(std::string_view why) override { shared_->tree().condemn(why); }
  base::Result<bool> compact(Compaction& progress) override { return shared_->tree().compact(progress); }
  base::Result<IndexSpace> space(bool count_free) override { return shared_->tree().space(count_free); }
  int check_readers() override { return shared_->tree().check_readers(); }
  std::vector<ReaderInfo> readers() override { return shared_->tree().readers(); }

 private:
  std::shared_ptr<SharedRuns> shared_;
};

}  // namespace

std::unique_ptr<Index> with_runs(std::unique_ptr<Index> tree) { return std::make_unique<RunIndex>(std::move(tree)); }

}  // namespace cantle::store
