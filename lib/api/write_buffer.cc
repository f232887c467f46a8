#include "lib/api/write_buffer.h"

#include <memory>
#include <string_view>

#include "lib/api/convert.h"
#include "lib/common/base/printable.h"

namespace cantle::api {
namespace {

base::Result<model::TxnOp> validated_txn_op(model::TxnOp op) {
  std::vector<model::TxnOp> alone;
  alone.push_back(std::move(op));
  auto valid = model::check_txn(alone);
  if (valid) return std::move(alone.front());
  constexpr std::string_view kPosition = "operation 1: ";
  if (valid.error().text.starts_with(kPosition)) valid.error().text.erase(0, kPosition.size());
  return base::fail(valid.error());
}

void summarize_list(BufferedOp& last, const BufferedOp& earlier) {
  const auto& op = last.op;
  const bool check = model::is_check(op.op), blind = model::is_blind_write(op);
  last.deleted = check ? earlier.deleted : op.op == model::TxnOpKind::del;
  last.replaced = blind || earlier.replaced;
  last.has_checks = check || earlier.has_checks;
  last.checks_need_stored = (check && !last.replaced) || earlier.checks_need_stored;
  last.least_value_size = op.value.size() + (check || op.op == model::TxnOpKind::append ? earlier.least_value_size : 0);
  last.sent_ops = (check ? 0 : 1) + (blind ? 0 : earlier.sent_ops);
  last.sent_bytes = (check ? 0 : model::txn_op_bytes(op)) + (blind ? 0 : earlier.sent_bytes);
  extend_run(last, earlier);
}

// A large transaction cannot divide the operations on one key among requests.
base::Status check_key_limits(const BufferedOp& last) {
  const auto exceeded = [&](const char* what, size_t limit) {
    return base::fail(base::Code::too_large,
                      "table " + last.op.table + ", key " +
                          base::excerpt(model::split_point_key(last.dimensions, last.op.key).name) + ": " + what +
                          " would exceed the limit of " + std::to_string(limit) + "; write less to this key");
  };
  if (last.least_value_size > model::kValueMax) return exceeded("the bytes of the value", model::kValueMax);
  if (last.sent_ops > model::kTxnOpsMax) return exceeded("the number of writes", model::kTxnOpsMax);
  if (last.sent_bytes > model::kTxnBytesMax) return exceeded("the bytes of the writes", model::kTxnBytesMax);
  return base::ok();
}

model::TxnOp delete_of(std::string table, std::string key) {
  return {.op = model::TxnOpKind::del, .table = std::move(table), .key = std::move(key)};
}

}  // namespace

base::Status WriteBuffer::add(const TxnOp& given, base::WallMs now) {
  const size_t first = txn_.ops.size();
  TRY(add_txn_op(txn_, given));
  txn_.origins.clear();
  if (!is_txn_write(given)) ++checks_added_;
  // A stamp is about the writes of others, so the servers always check it.
  if (given.kind != TxnOp::Kind::unchanged) {
    TRY_ASSIGN(auto op, validated_txn_op(std::move(txn_.ops.back())));
    txn_.ops.pop_back();
    if (in_deleted_range(op) && !model::is_blind_write(op)) TRY(remove_stored(op.table, op.key));
    const auto entry = entries_.find({op.table, op.key});
    if (auto earlier = entry == entries_.end() ? nullptr : entry->second.last; earlier || model::is_write(op.op))
      return add_to_key(std::move(op), std::move(earlier), now);
    txn_.ops.push_back(std::move(op));
  }
  for (size_t i = first; i < txn_.ops.size(); ++i) {
    const auto& check = txn_.ops[i];
    size_.add(check);
    check_indexes_.push_back(checks_added_ - 1);
    if (!check.key.empty()) entries_[{check.table, check.key}].read = true;
  }
  return check_size();
}

base::Status WriteBuffer::add_to_key(model::TxnOp op, BufferedOpPtr earlier, base::WallMs now) {
  const auto dimensions = txn_.dimensions.at(op.table);
  if (earlier && op.expect && !op.expect->value) {
    // Existence follows from the last write, and no version matches a write that has not been committed.
    if (failed_check_ || (!op.expect->version && op.expect->absent == earlier->deleted)) return base::ok();
    failed_check_ = failed_check(op, dimensions, checks_added_ - 1);
    if (op.expect->version) failed_check_->message += "; check a key's version before the transaction writes that key";
    return base::ok();
  }
  const Name name{op.table, op.key};
  if (!savepoints_.empty()) savepoints_.back().before.try_emplace(name, earlier);
  if (earlier && model::is_blind_write(op) && !earlier->has_checks) {
    for (const auto* dropped : writes_to_send(*earlier)) {
      size_.ops--;
      size_.bytes -= model::txn_op_bytes(dropped->op);
      size_.increments -= dropped->op.op == model::TxnOpKind::incr ? 1 : 0;
    }
    earlier.reset();
  }
  const auto last = std::make_shared<BufferedOp>();
  last->op = std::move(op);
  last->dimensions = dimensions;
  last->added_ms = now;
  if (model::is_check(last->op.op)) last->check_index = checks_added_ - 1;
  last->earlier = std::move(earlier);
  const BufferedOp none;
  summarize_list(*last, last->earlier ? *last->earlier : none);
  size_.add(last->op);
  entries_[name].last = last;
  note_change(name, last);
  TRY(check_key_limits(*last));
  return check_size();
}

base::Status WriteBuffer::remove_range(const std::string& table, const model::Interval& keys) {
  TRY(model::validate_table_name(table));
  if (txn_.dimensions.try_emplace(table, 0).first->second != 0)
    return base::fail(base::Code::invalid, "table " + table + " is spatial, so it has no key ranges to delete");
  if (ranges_.size() == model::kTxnKeysMax)
    return base::fail(base::Code::too_large, "the transaction deletes more than " + std::to_string(model::kTxnKeysMax) +
                                                 " ranges; delete fewer or wider ones");
  ranges_.emplace_back(table, keys);
  deleted_[table].add(keys);
  if (const auto scanned = changes_.find(table); scanned != changes_.end()) scanned->second.ranges.emplace_back(keys);
  if (!live_) {
    live_.emplace();
    for (const auto& [name, entry] : entries_)
      if (entry.last && !entry.last->deleted) live_->insert(live_->end(), name);
  }
  for (auto at = live_->lower_bound({table, keys.begin});
       at != live_->end() && at->first == table && keys.contains(at->second);) {
    const Name name = *at++;  // the delete removes it from the set
    TRY(add_to_key(delete_of(table, name.second), entries_.at(name).last, 0));
  }
  return base::ok();
}

bool WriteBuffer::in_deleted_range(const model::TxnOp& op) const {
  const auto ranges = deleted_.find(op.table);
  return ranges != deleted_.end() && ranges->second.contains(op.key);
}

std::vector<model::ScanRequest> WriteBuffer::scans_for_deletes() const {
  std::vector<model::ScanRequest> scans;
  for (const auto& [table, ranges] : deleted_)
    for (const auto& keys : ranges.intervals()) {
      auto& scan = scans.emplace_back();
      scan.table = table;
      scan.begin = keys.begin;
      scan.end = keys.end;
      scan.keys_only = true;
      scan.limit = model::kLargeTxnKeysMax + 1;  // more could not be committed
    }
  return scans;
}

base::Status WriteBuffer::remove_stored(const std::string& table, std::string key) {
  const auto entry = entries_.find({table, key});
  if (entry != entries_.end() && entry->second.last) return base::ok();
  return add_to_key(delete_of(table, std::move(key)), nullptr, 0);
}

base::Status WriteBuffer::add_read(const model::TxnOp& get) {
  if (in_deleted_range(get)) return base::ok();
  auto& entry = entries_[{get.table, get.key}];
  if ((entry.last && entry.last->replaced) || std::exchange(entry.read, true)) return base::ok();
  read_size_.add(get);
  return check_size();
}

base::Status WriteBuffer::check_size() const {
  const model::LargeTxnSize total{.ops = size_.ops + read_size_.ops,
                                  .keys = entries_.size(),
                                  .bytes = size_.bytes + read_size_.bytes,
                                  .increments = size_.increments};
  return total.check();
}

base::Status WriteBuffer::begin_savepoint() {
  if (savepoints_.size() == kSavepointsMax)
    return base::fail(base::Code::too_large, "the transaction has more than " + std::to_string(kSavepointsMax) +
                                                 " open savepoints or nested functions; nest fewer");
  savepoints_.push_back({{}, txn_.dimensions, size_, txn_.ops.size(), ranges_.size(), failed_check_.has_value()});
  return base::ok();
}

base::Status WriteBuffer::end_savepoint(bool undo) {
  if (savepoints_.empty())
    return base::fail(base::Code::invalid, "the transaction has no savepoint; set one before a rollback or release");
  auto saved = std::move(savepoints_.back());
  savepoints_.pop_back();
  if (!undo) {
    if (!savepoints_.empty()) savepoints_.back().before.merge(saved.before);
    return base::ok();
  }
  for (auto& [name, before] : saved.before) {
    auto& entry = entries_[name];
    entry.last = std::move(before);
    note_change(name, entry.last);
    if (!entry.last && !entry.read) entries_.erase(name);
  }
  txn_.ops.resize(saved.checks);
  check_indexes_.resize(saved.checks);
  while (ranges_.size() > saved.ranges) undo_range();
  txn_.dimensions = std::move(saved.dimensions);
  size_ = saved.size;
  if (!saved.check_failed) failed_check_.reset();
  return base::ok();
}

void WriteBuffer::undo_range() {
  const auto& table = ranges_.back().first;
  deleted_[table].undo();
  if (const auto scanned = changes_.find(table); scanned != changes_.end()) {
    auto& ranges = scanned->second.ranges;
    if (!ranges.empty() && ranges.back())
      ranges.pop_back();
    else
      ranges.emplace_back();
  }
  ranges_.pop_back();
}

BufferedOpPtr WriteBuffer::find(const model::TxnOp& op) const {
  const auto found = entries_.find({op.table, op.key});
  if (found != entries_.end() && found->second.last) return found->second.last;
  if (!in_deleted_range(op)) return nullptr;
  const auto removal = std::make_shared<BufferedOp>();
  removal->op = delete_of(op.table, op.key);
  summarize_list(*removal, BufferedOp());
  return removal;
}

void WriteBuffer::note_change(const Name& name, const BufferedOpPtr& last) {
  if (live_ && last && !last->deleted)
    live_->insert(name);
  else if (live_)
    live_->erase(name);
  if (const auto scanned = changes_.find(name.first); scanned != changes_.end())
    scanned->second.keys[name.second] = last;
}

WriteChanges WriteBuffer::take_changes(const std::string& table) {
  const auto [scanned, is_first] = changes_.try_emplace(table);
  if (is_first) {
    for (auto at = entries_.lower_bound({table, ""}); at != entries_.end() && at->first.first == table; ++at)
      if (at->second.last) note_change(at->first, at->second.last);
    for (const auto& [in_table, keys] : ranges_)
      if (in_table == table) scanned->second.ranges.emplace_back(keys);
  }
  return std::exchange(scanned->second, {});
}

client::TxnBuilder WriteBuffer::reads_for_checks() const {
  client::TxnBuilder gets{.dimensions = txn_.dimensions};
  for (const auto& [name, entry] : entries_)
    if (entry.last && entry.last->checks_need_stored) gets.ops.push_back({.table = name.first, .key = name.second});
  return gets;
}

Result<client::TxnBuilder> WriteBuffer::take_commit(std::vector<model::TxnValue> stored) {
  if (failed_check_) return *failed_check_;
  savepoints_.clear();
  changes_.clear();
  live_.reset();
  auto next = stored.begin();
  for (auto& [name, entry] : entries_) {
    const auto last = std::exchange(entry.last, nullptr);  // frees each value once it has been copied
    if (!last) continue;
    if (last->has_checks) {
      const auto held = evaluate_own_checks(*last, last->checks_need_stored ? std::move(*next++) : model::TxnValue{});
      if (!held) return held.error();
    }
    for (const auto* write : writes_to_send(*last)) txn_.ops.push_back(write->op);
  }
  entries_.clear();
  txn_.origins = std::move(check_indexes_);
  return std::move(txn_);
}

}  // namespace cantle::api
