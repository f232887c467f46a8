// WriteBuffer: the writes and checks of one run of a transaction, with its savepoints and size limits. It does no I/O.
//
// A server evaluates every check before all writes. So a check of a key that the run has already written is not sent:
// the client evaluates it.
//
// Servers have no range delete in a transaction. The buffer hides a deleted range from reads, and before the commit its
// owner scans the range and passes each key to remove_stored().
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/api/txn/scanned_writes.h"
#include "lib/common/model/messages/large_txn.h"

namespace cantle::api {

class WriteBuffer {
 public:
  static constexpr size_t kSavepointsMax = 1000;

  // Takes a write or a check. After an error from this or from add_read(), the run must not commit.
  base::Status add(const TxnOp& given, base::WallMs now);
  base::Status remove_range(const std::string& table, const model::Interval& keys);
  // Counts a key that is read, because the commit checks it.
  base::Status add_read(const model::TxnOp& get);

  // Savepoints form a stack. end_savepoint() removes the latest, and with `undo` also all that was added after it.
  base::Status begin_savepoint();
  base::Status end_savepoint(bool undo);

  BufferedOpPtr find(const model::TxnOp& op) const;     // null: its key has not been written
  WriteChanges take_changes(const std::string& table);  // since the previous call for this table

  // Scans for the keys of the deleted ranges.
  std::vector<model::ScanRequest> scans_for_deletes() const;
  // Deletes a key that such a scan has found, unless the run has written it.
  base::Status remove_stored(const std::string& table, std::string key);
  // The stored records that take_commit() needs.
  client::TxnBuilder reads_for_checks() const;
  // Returns what to send, or condition_failed. `stored` answers reads_for_checks(). Call it once.
  // The checks come first, and `origins` has their indexes.
  Result<client::TxnBuilder> take_commit(std::vector<model::TxnValue> stored);

 private:
  using Name = std::pair<std::string, std::string>;  // table and stored key
  struct Entry {
    BufferedOpPtr last{};
    bool read = false;  // by a get or by a server's check; it stays set after an undo
  };
  struct Savepoint {
    std::map<Name, BufferedOpPtr> before{};  // the keys that changed after this savepoint and before the next
    std::map<std::string, size_t> dimensions{};
    model::LargeTxnSize size{};
    size_t checks = 0, ranges = 0;
    bool check_failed = false;
  };

  base::Status add_to_key(model::TxnOp op, BufferedOpPtr earlier, base::WallMs now);
  void note_change(const Name& name, const BufferedOpPtr& last);
  void undo_range();
  bool in_deleted_range(const model::TxnOp& op) const;
  base::Status check_size() const;

  std::map<Name, Entry> entries_;
  std::optional<std::set<Name>> live_;  // the keys whose writes leave a record; kept from the first range delete on
  client::TxnBuilder txn_;              // the checks for the servers, and the dimensions of all tables
  std::vector<size_t> check_indexes_;   // one for each of txn_.ops
  size_t checks_added_ = 0;
  std::optional<Error> failed_check_;
  std::vector<std::pair<std::string, model::Interval>> ranges_;  // deleted, in order
  std::map<std::string, IntervalSet> deleted_;                   // their union, by table
  std::map<std::string, WriteChanges> changes_;                  // only of the tables that have been scanned
  model::LargeTxnSize size_, read_size_;
  std::vector<Savepoint> savepoints_;
};

}  // namespace cantle::api
