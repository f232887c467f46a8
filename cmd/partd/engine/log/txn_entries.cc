#include "cmd/partd/engine/log/txn_entries.h"

#include <algorithm>
#include <iterator>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/index/txn_rows.h"
#include "lib/common/base/check.h"
#include "lib/common/wire/block.h"

namespace cantle::store {

namespace {

uint64_t txn_entry_bytes(std::string_view key, const model::TxnEntry& entry) {
  uint64_t bytes = sizeof entry + key.size() + entry.home.key.size() + entry.value.size();
  for (const auto& lock : entry.locks) bytes += sizeof lock + lock.key.size() + lock.end.size();
  return bytes;
}

}  // namespace

const TxnEntries::OfExtent* TxnEntries::find(const model::PartitionId& partition, std::string_view key) const {
  const Log* log = empty() ? nullptr : catalog_.find_log(partition);
  if (log == nullptr) return nullptr;
  for (const auto& part : log->row().parts)
    if (const auto it = extents_.find(part.extent); it != extents_.end() && part.interval.contains(key))
      return &it->second;
  return nullptr;
}

std::span<const model::TxnEntry> TxnEntries::locks(const model::PartitionId& partition, std::string_view key) const {
  const auto* of = find(partition, key);
  if (of == nullptr) return {};
  const auto it = of->locks.find(key);
  if (it == of->locks.end()) return {};
  return it->second.held;
}

const model::TxnEntry* TxnEntries::decision(const model::PartitionId& partition, std::string_view key,
                                            const model::AttemptId& attempt) const {
  const auto* of = find(partition, key);
  if (of == nullptr) return nullptr;
  const auto it = of->decisions.find({std::string(key), attempt});
  return it == of->decisions.end() ? nullptr : &it->second.entry;
}

void TxnEntries::each_part(const model::PartitionId& partition,
                           const std::function<void(const OfExtent&, const model::Interval&)>& each) const {
  const Log* log = empty() ? nullptr : catalog_.find_log(partition);
  if (log == nullptr) return;
  for (const auto& part : log->row().parts)
    if (const auto it = extents_.find(part.extent); it != extents_.end()) each(it->second, part.interval);
}

void TxnEntries::each_lock(const model::PartitionId& partition, const model::Interval& keys, const Each& each) const {
  each_part(partition, [&](const OfExtent& of, const model::Interval& held) {
    const auto range = held.intersect(keys);
    for (auto it = of.locks.lower_bound(range.begin); it != of.locks.end() && range.contains(it->first); ++it)
      for (const auto& lock : it->second.held) each(it->first, lock);
  });
}

void TxnEntries::each_decision(const model::PartitionId& partition, const Each& each) const {
  each_part(partition, [&](const OfExtent& of, const model::Interval& held) {
    for (auto it = of.decisions.lower_bound({held.begin, {}});
         it != of.decisions.end() && held.contains(it->first.first); ++it)
      each(it->first.first, it->second.entry);
  });
}

bool TxnEntries::any_lock(const model::PartitionId& partition, const model::Interval& keys, const Test& test,
                          bool reverse) const {
  std::vector<std::pair<model::Interval, const OfExtent*>> ranges;
  each_part(partition, [&](const OfExtent& of, const model::Interval& held) {
    if (auto range = held.intersect(keys); !range.empty()) ranges.emplace_back(std::move(range), &of);
  });
  std::ranges::sort(ranges,
                    [&](const auto& a, const auto& b) { return reverse ? b.first < a.first : a.first < b.first; });
  const auto test_key = [&](const auto& entry) {
    return std::ranges::any_of(entry.second.held, [&](const model::TxnEntry& lock) { return test(entry.first, lock); });
  };
  return std::ranges::any_of(ranges, [&](const auto& entry) {
    const auto& [range, of] = entry;
    const auto first = of->locks.lower_bound(range.begin);
    const auto end = range.end.empty() ? of->locks.end() : of->locks.lower_bound(range.end);
    return reverse ? std::any_of(std::make_reverse_iterator(end), std::make_reverse_iterator(first), test_key)
                   : std::any_of(first, end, test_key);
  });
}

void TxnEntries::recount(base::Instant now) const {
  if (now < recount_at_) return;
  recount_at_ = now + std::chrono::seconds(1);
  removed_bytes_ = bytes_ - large_bytes_;
  removed_large_bytes_ = large_bytes_;
  oldest_large_ms_ = UINT64_MAX;
  largest_attempt_ = {};
  std::map<model::AttemptId, uint64_t> by_attempt;
  const Each subtract = [&](const std::string& key, const model::TxnEntry& entry) {
    auto& removed = entry.large ? removed_large_bytes_ : removed_bytes_;
    removed -= std::min(removed, txn_entry_bytes(key, entry));
    if (!entry.large) return;
    oldest_large_ms_ = std::min(oldest_large_ms_, entry.started_ms);
    const auto bytes = by_attempt[entry.attempt] += txn_entry_bytes(key, entry);
    if (bytes > largest_attempt_.second) largest_attempt_ = {entry.attempt, bytes};
  };
  for (const auto& [partition, log] : catalog_.live()) {
    each_lock(partition, {}, subtract);
    each_decision(partition, subtract);
  }
}

bool TxnEntries::live_bytes_exceed(uint64_t limit, base::Instant now) const {
  if (bytes_ - large_bytes_ > limit) recount(now);
  return bytes_ - large_bytes_ > limit + removed_bytes_;
}

bool TxnEntries::live_large_bytes_exceed(uint64_t limit, base::Instant now) const {
  if (large_bytes_ > limit) recount(now);
  return large_bytes_ > limit + removed_large_bytes_;
}

base::Status TxnEntries::load(Source& index) {
  extents_.clear();
  stale_rows_.clear();
  bytes_ = large_bytes_ = unindexed_lock_bytes_ = 0;
  return each_txn_row(index, "", [this](std::string_view, model::ExtentId extent, const model::RecordView& record) {
    apply(extent, record);
    return true;
  });
}

TxnEntries::Previous TxnEntries::change_lock(OfExtent& of, const model::RecordView& record,
                                             const model::AttemptId& attempt, bool indexed) {
  auto it = of.locks.lower_bound(record.key);
  if (it == of.locks.end() || it->first != record.key) it = of.locks.emplace_hint(it, record.key, OfKey{});
  auto& key = it->second;
  auto previous = Previous::none;
  if (const auto old = std::ranges::find(key.held, attempt, &model::TxnEntry::attempt); old != key.held.end()) {
    previous = old - key.held.begin() < key.indexed ? Previous::indexed : Previous::logged;
    if (previous == Previous::indexed) key.indexed--;
    if (previous == Previous::logged) unindexed_lock_bytes_ -= txn_entry_bytes(record.key, *old);
    bytes_ -= txn_entry_bytes(record.key, *old);
    if (old->large) large_bytes_ -= txn_entry_bytes(record.key, *old);
    key.held.erase(old);
  }
  if (record.op == model::Op::txn_put) {
    auto entry = model::decode_txn_entry(record);
    CHECK(entry);
    bytes_ += txn_entry_bytes(record.key, *entry);
    if (entry->large) large_bytes_ += txn_entry_bytes(record.key, *entry);
    if (!indexed) unindexed_lock_bytes_ += txn_entry_bytes(record.key, *entry);
    key.held.insert(indexed ? key.held.begin() + key.indexed++ : key.held.end(), std::move(*entry));
  }
  if (key.held.empty()) of.locks.erase(it);
  return previous;
}

TxnEntries::Previous TxnEntries::change_decision(OfExtent& of, const model::RecordView& record,
                                                 const model::AttemptId& attempt, bool indexed) {
  std::pair id{std::string(record.key), attempt};
  auto previous = Previous::none;
  if (const auto old = of.decisions.extract(id)) {
    previous = old.mapped().indexed ? Previous::indexed : Previous::logged;
    bytes_ -= txn_entry_bytes(record.key, old.mapped().entry);
  }
  if (record.op == model::Op::txn_put) {
    auto entry = model::decode_txn_entry(record);
    CHECK(entry);
    bytes_ += txn_entry_bytes(record.key, *entry);
    of.decisions.emplace(std::move(id), Decision{std::move(*entry), indexed});
  }
  return previous;
}

TxnEntries::Previous TxnEntries::change(model::ExtentId extent, const model::RecordView& record, bool indexed) {
  const auto id = model::txn_entry_id(record);
  const auto found = extents_.try_emplace(extent).first;
  auto& of = found->second;
  const auto previous = id.kind == model::TxnEntryKind::decision ? change_decision(of, record, id.attempt, indexed)
                                                                 : change_lock(of, record, id.attempt, indexed);
  if (of.locks.empty() && of.decisions.empty()) extents_.erase(found);
  return previous;
}

std::pair<model::AttemptId, bool> TxnEntries::apply(model::ExtentId extent, const model::RecordView& record) {
  return {model::txn_entry_id(record).attempt, change(extent, record, true) != Previous::none};
}

void TxnEntries::apply_logged(model::ExtentId extent, const model::RecordView& record) {
  if (change(extent, record, false) == Previous::indexed)
    stale_rows_.push_back(txn_row_key(extent, record.key, model::txn_entry_id(record).attempt));
}

TxnRowChanges TxnEntries::take_row_changes() {
  TxnRowChanges changes;
  unindexed_lock_bytes_ = 0;
  for (auto& row_key : std::exchange(stale_rows_, {})) changes.try_emplace(std::move(row_key));
  const auto write = [&](model::ExtentId extent, const std::string& key, const model::TxnEntry& entry) {
    auto& row = changes[txn_row_key(extent, key, entry.attempt)] = {extent, key};
    wire::append_record(row.record, {model::Op::txn_put, key, model::txn_put_record(key, entry).value, entry.version});
  };
  for (auto& [extent, of] : extents_) {
    for (auto& [key, of_key] : of.locks)
      for (; of_key.indexed < std::ssize(of_key.held); of_key.indexed++)
        write(extent, key, of_key.held.begin()[of_key.indexed]);
    for (auto& [id, decided] : of.decisions)
      if (!std::exchange(decided.indexed, true)) write(extent, id.first, decided.entry);
  }
  return changes;
}

void TxnEntries::free(model::ExtentId extent, const model::Interval& keys) {
  const auto found = extents_.find(extent);
  if (found == extents_.end()) return;
  std::vector<model::Record> removals;
  for (const auto& [key, of_key] : found->second.locks)
    for (const auto& lock : of_key.held)
      if (keys.contains(key)) removals.push_back(model::txn_del_record(key, lock.kind, lock.attempt));
  for (const auto& [id, decided] : found->second.decisions)
    if (keys.contains(id.first)) removals.push_back(model::txn_del_record(id.first, decided.entry.kind, id.second));
  for (const auto& removal : removals) apply(extent, wire::view_of(removal));
}

}  // namespace cantle::store
