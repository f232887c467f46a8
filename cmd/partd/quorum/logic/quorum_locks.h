// UncommittedTxns: the changes to locks and decisions (lib/model/txn_state.h) that a leader has put into its log and
// that are not committed yet.
#pragma once

#include <deque>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "lib/model/txn_state.h"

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
  struct Change {
    model::Lsn lsn;
    std::string key;
    bool removes = false;
    model::TxnEntry entry;
  };
  void unlink(const Change& change);

  std::deque<Change> changes_;  // by LSN
  std::map<std::string, std::vector<const Change*>, std::less<>> locks_;
};

}  // namespace cantle::proto::quorum
