#include "cmd/partd/quorum/logic/quorum_locks.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::quorum {

const model::TxnEntry& UncommittedTxns::Change::lock() const {
  if (!decoded) {
    auto entry =
        model::decode_txn_entry({model::Op::txn_put, key(), std::string_view(bytes).substr(key_size), version});
    CHECK(entry);
    decoded = std::make_shared<const model::TxnEntry>(std::move(*entry));
  }
  return *decoded;
}

void UncommittedTxns::add(const model::RecordView& record) {
  auto& added = changes_.emplace_back(Change{record.version, model::txn_entry_id(record),
                                             std::hash<std::string_view>()(record.key), record.key.size()});
  added.removes = record.op == model::Op::txn_del;
  const bool sets_lock = !added.removes && added.id.kind != model::TxnEntryKind::decision;
  added.bytes.reserve(record.key.size() + (sets_lock ? record.value.size() : 0));
  added.bytes += record.key;
  if (sets_lock) added.bytes += record.value;
  size_t unlinked = changes_.size() - 1;
  if (changes_.size() > newest_.size()) {
    newest_.assign(std::bit_ceil(2 * changes_.size()), 0);
    unlinked = 0;
  }
  for (; unlinked < changes_.size(); unlinked++) {
    auto& change = changes_[unlinked];
    change.older = std::exchange(newest_[bucket(change.hash)], front_ + unlinked);
  }
}

void UncommittedTxns::cut(model::Lsn first) {
  for (; !changes_.empty() && model::quorum_lsn(changes_.back().version) >= first; changes_.pop_back())
    newest_[bucket(changes_.back().hash)] = changes_.back().older;
}

void UncommittedTxns::committed(model::Lsn lsn) {
  constexpr size_t kIdleBucketsMax = 1024;
  for (; !changes_.empty() && model::quorum_lsn(changes_.front().version) <= lsn; changes_.pop_front()) front_++;
  if (newest_.size() > kIdleBucketsMax && changes_.empty()) newest_ = std::vector<uint64_t>();
}

KeyLocks UncommittedTxns::overlay(std::string_view key, std::span<const model::TxnEntry> committed) const {
  KeyLocks out;
  for (const auto& lock : committed) out.held.push_back(&lock);
  if (changes_.empty()) return out;
  const auto hash = std::hash<std::string_view>()(key);
  std::vector<const Change*> found;  // newest first
  for (auto number = newest_[bucket(hash)]; number >= front_;) {
    const auto& change = changes_[number - front_];
    if (change.hash == hash && change.id.kind != model::TxnEntryKind::decision && change.key() == key)
      found.push_back(&change);
    number = change.older;
  }
  for (; !found.empty(); found.pop_back()) {
    const auto& change = *found.back();
    std::erase_if(out.held, [&](const model::TxnEntry* lock) { return lock->attempt == change.id.attempt; });
    if (!change.removes) out.held.push_back(&change.lock());
    out.after = model::quorum_lsn(change.version);
  }
  return out;
}

bool UncommittedTxns::has_decision(const model::AttemptId& attempt) const {
  return std::ranges::any_of(changes_, [&](const Change& c) {
    return !c.removes && c.id.kind == model::TxnEntryKind::decision && c.id.attempt == attempt;
  });
}

bool UncommittedTxns::has_write_lock() const {
  return std::ranges::any_of(changes_, [](const Change& c) { return c.id.kind == model::TxnEntryKind::write_lock; });
}

}  // namespace cantle::proto::quorum
