#include "cmd/respgate/txn/commit_ops.h"

#include <algorithm>

#include "cmd/respgate/txn/errors.h"
#include "lib/client/txn/logic/read_stamp.h"
#include "lib/model/expiry.h"

namespace cantle::respgate {

namespace {

constexpr size_t kStagedBatchBytes = size_t{1} << 20, kStagedBatchRecords = 1000;
constexpr size_t kPageKeyBytesMax = 32;

// An upper bound for what model::check_txn() counts.
struct CommitSize {
  size_t key_overhead = 0;
  size_t keys = 0, bytes = 0, key_bytes = 0;

  void add(size_t count, size_t key_size, size_t value_bytes) {
    keys += count;
    key_bytes += count * key_size;
    bytes += (count * key_size) + value_bytes;
  }
  void add(const model::TxnOp& op) { add(1, op.key.size() + (op.stamp ? op.stamp->size() : 0), op.value.size()); }
  bool fits() const {
    return keys <= model::kTxnKeysMax && bytes <= model::kTxnBytesMax &&
           bytes + key_bytes + (keys * key_overhead) <= model::kBatchBytesMax;
  }
};

class CommitBuilder {
 public:
  explicit CommitBuilder(Workspace& workspace) : run_(workspace), store_(workspace.store) {}

  std::vector<model::TxnOp> build() {
    for (auto& [key, value] : run_.records) rest_.push_back(value.empty() ? del(key) : put(key, std::move(value)));
    run_.reads.add_checks(rest_);
    rest_.insert(rest_.end(), run_.watch_checks.begin(), run_.watch_checks.end());
    staged_ = run_.format == model::RedisFormat::paged && must_stage();
    // A Redis key comes first, so that its partition, which normally has its pages too, coordinates the commit.
    std::vector<model::TxnOp> ops;
    ops.reserve(run_.slots.size() + rest_.size());
    for (auto& [key, slot] : run_.slots)
      if (slot.written) ops.push_back(write_of(key, slot));
    flush_staged();
    std::ranges::move(rest_, std::back_inserter(ops));
    if (!freed_.empty()) delete_freed(ops);
    return ops;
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

  CommitSize size_of_ops(const std::vector<model::TxnOp>& ops) const {
    constexpr size_t kLockBytes = 128;
    const auto home = std::ranges::find_if(run_.slots, [](const auto& slot) { return slot.second.written; });
    CommitSize size{kLockBytes + store_.table().size() + (home == run_.slots.end() ? 0 : home->first.size())};
    for (const auto& op : ops) size.add(op);
    return size;
  }

  bool must_stage() const {
    if (run_.reads.has_ranges()) return false;  // staged pages would invalidate the run's own scans
    auto size = size_of_ops(rest_);
    for (const auto& [key, slot] : run_.slots) {
      if (!slot.written) continue;
      const size_t header = header_of(key, slot).size();
      const auto totals = unsaved_totals(slot.entry.value, model::kValueMax - header);
      size.add(1, key.size(), header);
      size.add(totals.records, kPageKeyBytesMax, totals.bytes + key.size());  // with the owner record
    }
    return !size.fits() || size.bytes > store_.staging_bytes();
  }

  model::TxnOp write_of(const std::string& key, Workspace::Slot& slot) {
    auto record = run_.format == model::RedisFormat::paged ? save_paged(key, slot) : save_flat(slot.entry.value);
    if (!record) return del(key);
    auto op = put(key, std::move(*record));
    const auto at = static_cast<uint64_t>(slot.entry.expiry.at_ms);
    if (at > model::kExpiresMaxMs) run_.refuse("invalid expire time: it is after the year 9999");
    op.ttl_ms = at == 0 ? 0 : at - static_cast<uint64_t>(run_.now_ms);
    if (at != 0 && (!slot.entry.expiry.relative || op.ttl_ms > model::kTtlMaxMs)) {
      op.ttl_ms.reset();
      op.expires_ms = at;
      op.keep_ttl = at == slot.expires_ms;  // the same result, in a form that a compare-and-swap can express
    }
    return op;
  }

  std::optional<std::string> save_flat(const Value& value) {
    if (!is_present(value)) return std::nullopt;
    if (std::holds_alternative<Stream>(value) && !run_.is_upgraded())
      run_.refuse(upgrade_advice("a stream", store_.table()));
    const auto* text = std::get_if<LongString>(&value);
    const uint64_t least = text != nullptr ? text->size() : 0;
    auto record = least > model::kValueMax ? std::string() : encode_value(value);
    if (const auto bytes = std::max<uint64_t>(least, record.size()); bytes > model::kValueMax && !run_.is_upgraded())
      run_.refuse("the " + std::string(type_name(value)) + " would have " + std::to_string(bytes) +
                  " bytes; the limit is " + std::to_string(model::kValueMax) + ", and " +
                  upgrade_advice("a larger value", store_.table()));
    return record;
  }

  std::optional<std::string> save_paged(const std::string& key, Workspace::Slot& slot) {
    const auto header = header_of(key, slot);
    PageTarget target{run_, store_.random(), store_.mapping(), key, staged_};
    target.begin = [&](TreeId tree, bool created) {
      if (staged_) check_owner(tree, created, key);
    };
    target.put = [this](std::string page, std::string record) { put_page(std::move(page), std::move(record)); };
    auto saved = save_value(slot.entry.value, target, model::kValueMax - header.size());
    std::ranges::move(saved.freed, std::back_inserter(freed_));
    if (!saved.record) return std::nullopt;
    if (const auto tree = tree_of(slot.entry.value); tree != 0 && tree != slot.tree)
      rest_.push_back(put(owner_key(tree), key));
    saved.record->insert(0, header);
    return std::move(saved.record);
  }

  void check_owner(TreeId tree, bool created, const std::string& head_key) {
    const auto key = owner_key(tree);
    const auto read = [&] { return run_.require(store_.transact({get_op(store_.table(), {key})}, {})).values[0]; };
    auto owner = created ? model::TxnValue() : read();
    if (!owner.found) {
      const auto* stored_head = run_.head_of(tree);
      const auto create = put(key, stored_head != nullptr ? *stored_head : head_key);
      run_.require(store_.transact({create, client::check_of_read(store_.table(), key, owner)}, {}));
      owner = read();
      if (!owner.found) run_.stop({});
    }
    rest_.push_back(client::check_of_read(store_.table(), key, owner));
  }

  void put_page(std::string key, std::string record) {
    if (!staged_) run_.charge(record.size());
    run_.check_time();
    if (!staged_) return rest_.push_back(put(std::move(key), std::move(record)));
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

  // The sweeper deletes those that do not fit.
  void delete_freed(std::vector<model::TxnOp>& ops) {
    auto size = size_of_ops(ops);
    for (auto& key : freed_) {
      size.add(1, key.size(), 0);
      if (!size.fits()) return;
      ops.push_back(del(std::move(key)));
    }
  }

  Workspace& run_;
  Store& store_;
  bool staged_ = false;
  std::vector<model::TxnOp> rest_;  // everything but the writes of Redis keys
  std::vector<std::string> freed_;
  std::vector<model::BatchOp> batch_;
  size_t batch_bytes_ = 0;
};

}  // namespace

std::vector<model::TxnOp> commit_ops(Workspace& workspace) {
  if (workspace.write_uses == 0 && workspace.reads.is_snapshot()) return workspace.watch_checks;
  return CommitBuilder(workspace).build();
}

}  // namespace cantle::respgate
