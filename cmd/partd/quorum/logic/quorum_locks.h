// UncommittedTxns: the changes to locks and decisions (lib/common/model/txn_state.h) that a leader has put into its log
// and that are not committed yet.
#pragma once

#include <deque>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/model/txn_state.h"

namespace cantle::proto::quorum {

// The locks on a key at the end of the log.
struct KeyLocks {
  std::vector<const model::TxnEntry*> held;
  model::Lsn after;  // the last uncommitted change
};

class UncommittedTxns {
 public:
  void add(const model::RecordView& record);  // a valid txn_put or txn_del, with its version
  void cut(model::Lsn first);
  void committed(model::Lsn lsn);

  bool empty() const { return changes_.empty(); }
  KeyLocks overlay(std::string_view key, std::span<const model::TxnEntry> committed) const;
  bool has_decision(const model::AttemptId& attempt) const;
  bool has_write_lock() const;

 private:
  // Changes are numbered from 1 and chained by the hash of their keys. A chain ends at a number below `front_`, so a
  // commit need not unlink anything.
  struct Change {
    model::Version version;
    model::TxnEntryId id;
    size_t hash = 0, key_size = 0;
    uint64_t older = 0;
    std::string bytes{};  // the key and, unless this is a removal or a decision, the record's value
    bool removes = false;
    mutable std::shared_ptr<const model::TxnEntry> decoded{};  // on demand

    std::string_view key() const { return {bytes.data(), key_size}; }
    const model::TxnEntry& lock() const;
  };
  size_t bucket(size_t hash) const { return hash & (newest_.size() - 1); }

  std::deque<Change> changes_;    // by LSN
  uint64_t front_ = 1;            // the number of the first
  std::vector<uint64_t> newest_;  // by bucket; the size is a power of two
};

}  // namespace cantle::proto::quorum
