// ReadSet: what a transaction has read, the checks that it is still current, and the reservations that keep it so.
//
// Invariants
//   * Within a run, a key keeps the version that the run first used.
//   * Only used keys are checked, so prefetching too much causes no conflict.
#pragma once

#include <map>
#include <set>
#include <span>

#include "cmd/respgate/txn/store.h"
#include "lib/client/txn/logic/contention.h"

namespace cantle::respgate {

model::TxnOp get_op(const std::string& table, const KeyRead& read);

class ReadSet {
 public:
  explicit ReadSet(Store& store) : store_(store) {}

  // Reads the keys that it lacks. False: a key whose first bytes were used has changed.
  base::Result<bool> fetch(std::span<const KeyRead> keys);
  const model::TxnValue* use(const std::string& key, bool whole);  // null unless fetched
  const model::TxnValue* peek(const std::string& key) const;       // likewise, but the commit does not check it
  base::Result<model::ScanReply> scan(model::ScanRequest request);

  bool empty() const { return keys_.empty(); }
  size_t size() const { return keys_.size(); }
  size_t bytes() const { return bytes_; }
  bool has_ranges() const { return !ranges_.empty(); }
  // Whether everything was read at one instant, so that a run without writes needs no checks.
  bool is_snapshot() const { return instants_ <= 1 && ranges_.empty(); }
  void add_checks(std::vector<model::TxnOp>& ops) const;
  base::Result<model::TxnReply> commit(std::vector<model::TxnOp> ops);

  // Each of these ends a run.
  void clear();
  void refresh();   // the next fetch also reads the keys that this run used
  void conflict();  // likewise, and after repeated conflicts it reserves them
  // Keeps the other keys the first time. That saves a read, so the loser of a conflict can commit next.
  void conflict(const std::string& key, model::TxnValue current);
  uint64_t conflicts() const { return contention_.conflicts; }
  // Notes that this version of a head has a bad page. True if an earlier run noted the same.
  bool confirm_damage(const std::string& key, const model::Version& version) {
    return !suspects_.emplace(key, version).second;
  }

 private:
  struct Read {
    model::TxnValue state{};
    bool whole = false, used = false;
  };

  base::Result<bool> fetch_distinct(std::span<const KeyRead> wanted);
  base::Result<model::TxnReply> send_commit(std::vector<model::TxnOp> ops);
  base::Status add_value_checks(std::vector<model::TxnOp>& ops);
  Store::Reserve reservation();
  bool lacks_writer_role(const base::Error& error);

  Store& store_;
  std::map<std::string, Read> keys_;
  std::vector<model::TxnOp> ranges_;
  std::map<std::string, bool> expected_;  // the value is KeyRead::whole
  size_t instants_ = 0, bytes_ = 0;
  client::Contention contention_;
  std::set<std::string> reserved_;  // and not yet released by a commit
  std::set<std::pair<std::string, model::Version>> suspects_;
  std::optional<base::Error> table_full_;  // from an earlier commit
  bool ranges_reserved_ = false, may_reserve_ = true;
};

}  // namespace cantle::respgate
