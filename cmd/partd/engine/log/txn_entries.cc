#include "cmd/partd/engine/log/txn_entries.h"

#include <algorithm>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/index/txn_rows.h"
#include "lib/base/check.h"

namespace cantle::store {

namespace {

uint64_t txn_entry_bytes(std::string_view key, const model::TxnEntry& entry) {
  uint64_t bytes = sizeof entry + key.size() + entry.home.key.size() + entry.value.size();
  for (const auto& lock : entry.locks) bytes += sizeof lock + lock.key.size();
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
  return it->second;
}

const model::TxnEntry* TxnEntries::decision(const model::PartitionId& partition, std::string_view key,
                                            const model::AttemptId& attempt) const {
  const auto* of = find(partition, key);
  if (of == nullptr) return nullptr;
  const auto it = of->decisions.find({std::string(key), attempt});
  return it == of->decisions.end() ? nullptr : &it->second;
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
      for (const auto& lock : it->second) each(it->first, lock);
  });
}

void TxnEntries::each_decision(const model::PartitionId& partition, const Each& each) const {
  each_part(partition, [&](const OfExtent& of, const model::Interval& held) {
    for (auto it = of.decisions.lower_bound({held.begin, {}});
         it != of.decisions.end() && held.contains(it->first.first); ++it)
      each(it->first.first, it->second);
  });
}

base::Status TxnEntries::load(Source& index) {
  extents_.clear();
  bytes_ = 0;
  return each_txn_row(index, "", [this](std::string_view, model::ExtentId extent, const model::RecordView& record) {
    apply(extent, record);
    return true;
  });
}

bool TxnEntries::remove(model::ExtentId extent, const std::string& key, model::TxnEntryKind kind,
                        const model::AttemptId& attempt) {
  const auto found = extents_.find(extent);
  if (found == extents_.end()) return false;
  auto& of = found->second;
  if (kind == model::TxnEntryKind::decision) {
    const auto it = of.decisions.find({key, attempt});
    if (it == of.decisions.end()) return false;
    bytes_ -= txn_entry_bytes(key, it->second);
    of.decisions.erase(it);
  } else {
    const auto it = of.locks.find(key);
    if (it == of.locks.end()) return false;
    const auto lock = std::ranges::find(it->second, attempt, &model::TxnEntry::attempt);
    if (lock == it->second.end()) return false;
    bytes_ -= txn_entry_bytes(key, *lock);
    it->second.erase(lock);
    if (it->second.empty()) of.locks.erase(it);
  }
  if (of.locks.empty() && of.decisions.empty()) extents_.erase(found);
  return true;
}

std::pair<model::AttemptId, bool> TxnEntries::apply(model::ExtentId extent, const model::RecordView& record) {
  auto entry = model::decode_txn_entry(record);
  CHECK(entry);
  std::string key(record.key);
  const auto attempt = entry->attempt;
  const bool existed = remove(extent, key, entry->kind, attempt);
  if (record.op == model::Op::txn_del) return {attempt, existed};
  bytes_ += txn_entry_bytes(key, *entry);
  auto& of = extents_[extent];
  if (entry->kind == model::TxnEntryKind::decision)
    of.decisions[{std::move(key), attempt}] = std::move(*entry);
  else
    of.locks[std::move(key)].push_back(std::move(*entry));
  return {attempt, existed};
}

void TxnEntries::free(model::ExtentId extent, const model::Interval& keys) {
  const auto found = extents_.find(extent);
  if (found == extents_.end()) return;
  const auto all = found->second;
  for (const auto& [key, locks] : all.locks)
    for (const auto& lock : locks)
      if (keys.contains(key)) remove(extent, key, lock.kind, lock.attempt);
  for (const auto& [id, decision] : all.decisions)
    if (keys.contains(id.first)) remove(extent, id.first, decision.kind, id.second);
}

}  // namespace cantle::store
