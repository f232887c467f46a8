#include "cmd/partd/quorum/logic/quorum_locks.h"

#include <algorithm>

#include "lib/base/check.h"

namespace cantle::proto::quorum {

void UncommittedTxns::add(const model::RecordView& record) {
  auto entry = model::decode_txn_entry(record);
  CHECK(entry);
  changes_.push_back(
      {model::quorum_lsn(record.version), std::string(record.key), record.op == model::Op::txn_del, std::move(*entry)});
  if (const auto& change = changes_.back(); change.entry.kind != model::TxnEntryKind::decision)
    locks_[change.key].push_back(&change);
}

void UncommittedTxns::unlink(const Change& change) {
  const auto it = locks_.find(change.key);
  if (it == locks_.end()) return;
  std::erase(it->second, &change);
  if (it->second.empty()) locks_.erase(it);
}

void UncommittedTxns::cut(model::Lsn first) {
  for (; !changes_.empty() && changes_.back().lsn >= first; changes_.pop_back()) unlink(changes_.back());
}

void UncommittedTxns::committed(model::Lsn lsn) {
  for (; !changes_.empty() && changes_.front().lsn <= lsn; changes_.pop_front()) unlink(changes_.front());
}

KeyLocks UncommittedTxns::overlay(std::string_view key, std::span<const model::TxnEntry> committed) const {
  KeyLocks out;
  for (const auto& lock : committed) out.held.push_back(&lock);
  const auto it = locks_.find(key);
  if (it == locks_.end()) return out;
  for (const auto* change : it->second) {
    std::erase_if(out.held, [&](const model::TxnEntry* lock) { return lock->attempt == change->entry.attempt; });
    if (!change->removes) out.held.push_back(&change->entry);
    out.after = change->lsn;
  }
  return out;
}

bool UncommittedTxns::has_decision(const model::AttemptId& attempt) const {
  return std::ranges::any_of(changes_, [&](const Change& c) {
    return !c.removes && c.entry.kind == model::TxnEntryKind::decision && c.entry.attempt == attempt;
  });
}

bool UncommittedTxns::has_write_lock() const {
  return std::ranges::any_of(changes_, [](const Change& c) { return c.entry.kind == model::TxnEntryKind::write_lock; });
}

}  // namespace cantle::proto::quorum
