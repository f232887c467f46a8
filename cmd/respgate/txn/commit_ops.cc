#include "cmd/respgate/txn/commit_ops.h"

#include <algorithm>

#include "cmd/respgate/tree/page_cache.h"
#include "cmd/respgate/txn/displaced_trees.h"
#include "cmd/respgate/txn/field_schedule.h"
#include "cmd/respgate/txn/name_records.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/map/hash_slots.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::respgate {

namespace {

constexpr size_t kStagedBatchBytes = size_t{1} << 20, kStagedBatchRecords = 1000;
constexpr size_t kPageKeyBytesMax = 32;
// Relative to Store::staging_bytes(): the pages that a large commit carries, and the smallest change that it stages.
constexpr size_t kCarriedPagesFactor = 32, kStagedChangeDivisor = 8;

// An upper bound for what model::check_txn() counts.
struct CommitSize {
  size_t key_overhead = 0;
  size_t keys = 0, bytes = 0, key_bytes = 0;

  void add(size_t count, size_t key_size, size_t value_bytes) {
    keys += count;
    key_bytes += count * key_size;
    bytes += (count * key_size) + value_bytes;
  }
  bool fits() const {
    return keys <= model::kTxnKeysMax && bytes <= model::kTxnBytesMax &&
           bytes + key_bytes + (keys * key_overhead) <= model::kBatchBytesMax;
  }
  bool fits_large() const { return keys <= model::kLargeTxnKeysMax && bytes <= model::kLargeTxnBytesMax; }
};

enum class Staging : uint8_t { none, new_pages, all_pages };

class CommitBuilder {
 public:
  explicit CommitBuilder(Workspace& workspace) : run_(workspace), store_(workspace.store) {}

  std::vector<model::TxnOp> build() {
    const auto written =
        static_cast<size_t>(std::ranges::count_if(run_.slots, [](const auto& slot) { return slot.second.written; }));
    // Growing a huge vector would double its memory, while capacity that stays untouched takes none.
    const size_t expected = written + run_.reads.size();
    ops_.reserve(expected + (expected > model::kTxnKeysMax ? expected / 2 : 2));
    // The Redis keys come first, so that the partition of one, which normally has its pages too, coordinates the
    // commit.
    ops_.resize(written);
    for (auto& [key, value] : run_.records) {
      ops_.push_back(value.empty() ? del(key) : put(key, std::move(value)));
      if (key.starts_with(message_part_prefix())) ops_.back().ttl_ms = kMessagePartTtlMs;
    }
    run_.reads.add_checks(ops_);
    ops_.insert(ops_.end(), run_.watch_checks.begin(), run_.watch_checks.end());
    if (run_.reports_expiry) write_name_records(run_, ops_);
    std::vector<DisplacedTree> displaced;
    if (written > 0) {
      staging_ = choose_staging(written);
      displaced = displaced_trees(run_);
    }
    size_t next = 0;
    for (auto& [key, slot] : run_.slots) {
      if (!slot.written) continue;
      auto op = write_of(key, slot);
      ops_[next++] = std::move(op);
      slot.entry.value = {};
      run_.check_time();
    }
    flush_staged();
    if ((!freed_.empty() || !displaced.empty()) && !delete_garbage(displaced)) run_.left_garbage = true;
    if (run_.left_garbage) {
      for (const auto& each : displaced) suspect(each.tree);
      for (const auto tree : shrunk_) suspect(tree);
    }
    return std::move(ops_);
  }

 private:
  model::TxnOp del(std::string key) const {
    return {.op = model::TxnOpKind::del, .table = store_.table(), .key = std::move(key)};
  }
  model::TxnOp put(std::string key, std::string value) const {
    return {.op = model::TxnOpKind::put,
            .table = store_.table(),
            .key = std::move(key),
            .value = std::move(value),
            .ttl_ms = 0};
  }
  static std::string header_of(const std::string& key, const Workspace::Slot& slot) {
    return is_digest_key(key) ? name_header(slot.name) : std::string();
  }

  void suspect(TreeId tree, uint64_t ttl_ms = 0) { run_.garbage.push_back(garbage_of(store_.mapping(), tree, ttl_ms)); }

  static size_t record_max_after(const std::string& header) { return model::kValueMax - header.size(); }

  void add_ops(CommitSize& size, std::span<const model::TxnOp> ops) const {
    for (const auto& op : ops) {
      const size_t key_size = op.key.size() + (op.stamp ? op.stamp->size() : 0);
      if (op.expect && op.expect->value) size.bytes += op.expect->value->size();
      const auto slot = model::is_write(op.op) ? run_.slots.end() : run_.slots.find(op.key);
      if (slot != run_.slots.end() && slot->second.written)
        size.bytes += key_size;  // the check of a key that is counted with its write
      else
        size.add(1, key_size, op.value.size());
    }
  }

  CommitSize size_of_ops(std::span<const model::TxnOp> ops) const {
    constexpr size_t kLockBytes = 128;
    const auto home = std::ranges::find_if(run_.slots, [](const auto& slot) { return slot.second.written; });
    CommitSize size{kLockBytes + store_.table().size() + (home == run_.slots.end() ? 0 : home->first.size())};
    add_ops(size, ops);
    return size;
  }

  Staging choose_staging(size_t written) {
    auto size = size_of_ops(std::span(ops_).subspan(written));
    size_t page_bytes = 0;
    for (const auto& [key, slot] : run_.slots) {
      if (!slot.written) continue;
      const auto header = header_of(key, slot);
      const auto totals = unsaved_totals(slot.entry.value, record_max_after(header));
      const bool paged = totals.records > 1 || tree_of(slot.entry.value) != 0;
      size.add(1, key.size(), header.size() + totals.bytes);
      if (paged) size.add(totals.records, kPageKeyBytesMax, key.size());  // with the owner record
      if (paged) page_bytes += totals.bytes;
      run_.check_time();
    }
    if (run_.reads.has_ranges()) return Staging::none;  // staged pages would invalidate the run's own scans
    if (run_.reads.table_full()) return Staging::none;  // only a commit may exceed max_bytes
    if (size.fits() && size.bytes <= store_.staging_bytes()) return Staging::none;
    const bool carried = size.fits_large() && page_bytes <= kCarriedPagesFactor * store_.staging_bytes();
    return carried ? Staging::new_pages : Staging::all_pages;
  }

  bool is_staged(const Value& value, size_t record_max) const {
    if (staging_ != Staging::new_pages) return staging_ == Staging::all_pages;
    return unsaved_totals(value, record_max).bytes > store_.staging_bytes() / kStagedChangeDivisor;
  }

  model::TxnOp write_of(const std::string& key, Workspace::Slot& slot) {
    auto record = save(key, slot);
    if (!record) return del(key);
    auto op = put(key, std::move(*record));
    const auto at = static_cast<uint64_t>(slot.entry.expiry.at_ms);
    if (const auto tree = tree_of(slot.entry.value); tree != 0 && at != 0)
      suspect(tree, at - static_cast<uint64_t>(std::min(run_.now_ms, slot.entry.expiry.at_ms - 1)));
    op.ttl_ms = at == 0 ? 0 : at - static_cast<uint64_t>(run_.now_ms);
    if (at != 0 && (!slot.entry.expiry.relative || op.ttl_ms > model::kTtlMaxMs)) {
      op.ttl_ms.reset();
      op.expires_ms = run_.server_time(key, slot.entry.expiry);
      op.keep_ttl = op.expires_ms == slot.expires_ms;  // the same result, in a form that a compare-and-swap can express
    }
    return op;
  }

  std::optional<std::string> save(const std::string& key, Workspace::Slot& slot) {
    refuse_damaged(slot.entry.value);
    const auto header = header_of(key, slot);
    const auto record_max = record_max_after(header);
    const bool staged = is_staged(slot.entry.value, record_max);
    PageTarget target{run_, store_.random(), store_.mapping(), key, staging_ == Staging::all_pages};
    target.begin = [&](TreeId tree, bool created) {
      if (staged) check_owner(tree, created, key);
      // The trees of one slot differ in only 50 bits, so a new ID may be in use.
      if (created && !staged && model::has_slots(store_.mapping()))
        ops_.push_back(client::check_of_read(store_.table(), owner_key(tree), {}));
      // SET does not read the value that it replaces, which may be a tree near the new one.
      if (created && std::holds_alternative<LongString>(slot.entry.value))
        run_.garbage.push_back(garbage_near(store_.mapping(), key));
    };
    target.put = [this](std::string page, std::string record) { put_page(std::move(page), std::move(record), false); };
    target.put_fresh = [this, staged](std::string page, std::string record) {
      put_page(std::move(page), std::move(record), staged);
    };
    const auto old_tree = tree_of(slot.entry.value);
    auto saved = save_value(slot.entry.value, target, record_max);
    if (saved.freed.size() > kFreedPagesMax) run_.left_garbage = true;
    if (old_tree != 0 && !saved.freed.empty()) shrunk_.push_back(old_tree);
    std::ranges::move(saved.freed, std::back_inserter(freed_));
    if (old_tree != 0 && tree_of(slot.entry.value) == 0) freed_.push_back(owner_key(old_tree));
    if (!saved.record) return std::nullopt;
    if (const auto tree = tree_of(slot.entry.value); tree != 0 && tree != slot.tree)
      ops_.push_back(put(owner_key(tree), key));
    saved.record->insert(0, header);
    return std::move(saved.record);
  }

  void refuse_damaged(const Value& value) {
    const auto tree = tree_of(value);
    const auto* head = run_.head_of(tree);
    if (head != nullptr && is_present(value) && store_.page_cache().damaged.contains({*head, tree}))
      static_cast<PageSource&>(run_).bad_page(tree);
  }

  void check_owner(TreeId tree, bool created, const std::string& head_key) {
    const auto key = owner_key(tree);
    suspect(tree);  // the commit may fail
    const auto read = [&] { return run_.require(store_.transact({get_op(store_.table(), {key})}, {})).values[0]; };
    auto owner = created ? model::TxnValue() : read();
    if (!owner.found) {
      const auto* stored_head = run_.head_of(tree);
      const auto create = put(key, stored_head != nullptr ? *stored_head : head_key);
      const auto reply = run_.require(store_.transact({create, client::check_of_read(store_.table(), key, owner)}, {}));
      if (created && !reply.committed) run_.stop({});  // the ID is in use
      owner = read();
      if (!owner.found) run_.stop({});
    }
    ops_.push_back(client::check_of_read(store_.table(), key, owner));
  }

  void put_page(std::string key, std::string record, bool staged) {
    if (staging_ == Staging::none) run_.charge(record.size());
    run_.check_time();
    if (!staged) return ops_.push_back(put(std::move(key), std::move(record)));
    batch_bytes_ += record.size();
    batch_.push_back({model::Op::put, std::move(key), std::move(record)});
    if (batch_bytes_ >= kStagedBatchBytes || batch_.size() >= kStagedBatchRecords) flush_staged();
  }

  void flush_staged() {
    if (batch_.empty()) return;
    run_.require(store_.write(std::exchange(batch_, {})));
    batch_bytes_ = 0;
    // A large value can take longer than the timeout, but a transaction that keeps conflicting must end.
    if (run_.reads.conflicts() <= client::kConflictsBeforeReserving) store_.extend_deadline();
  }

  // Deletes never turn an ordinary commit into a large one. False: some records are left to the sweeper.
  bool delete_garbage(std::span<const DisplacedTree> displaced) {
    auto size = size_of_ops(ops_);
    const bool large = !size.fits();
    const auto append = [&](std::vector<model::TxnOp> more) {
      add_ops(size, more);
      if (large ? !size.fits_large() || ops_.size() + more.size() > model::kLargeTxnOpsMax : !size.fits()) return false;
      std::ranges::move(more, std::back_inserter(ops_));
      return true;
    };
    return std::ranges::all_of(freed_, [&](const std::string& key) { return append({del(key)}); }) &&
           free_trees(run_, displaced, append);
  }

  Workspace& run_;
  Store& store_;
  Staging staging_ = Staging::none;
  std::vector<model::TxnOp> ops_;
  std::vector<std::string> freed_;
  std::vector<TreeId> shrunk_;  // the trees with pages in freed_
  std::vector<model::BatchOp> batch_;
  size_t batch_bytes_ = 0;
};

}  // namespace

std::vector<model::TxnOp> commit_ops(Workspace& workspace) {
  if (workspace.write_uses == 0 && workspace.reads.is_snapshot()) return workspace.watch_checks;
  schedule_field_expiry(workspace);
  return CommitBuilder(workspace).build();
}

}  // namespace cantle::respgate
