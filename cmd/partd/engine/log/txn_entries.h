// TxnEntries: the committed locks and decisions of transactions on this server, all in memory.
//
// They are kept by extent, like records, so a split or merge moves nothing. A replica shows them as of its visible LSN.
// Pointers and spans are valid until the next block becomes visible.
#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/common/base/compare.h"
#include "lib/common/base/time.h"
#include "lib/common/model/interval.h"
#include "lib/common/model/txn_state.h"

namespace cantle::store {

class Catalog;
class Source;
struct TxnRowChange;

class TxnEntries {
 public:
  explicit TxnEntries(const Catalog& catalog) : catalog_(catalog) {}

  bool empty() const { return extents_.empty(); }
  uint64_t bytes() const { return bytes_; }
  uint64_t unindexed_lock_bytes() const { return unindexed_lock_bytes_; }
  // Leaves out the entries of removed replicas, which cannot be resolved and stay until the trash is freed. Those are
  // counted at most once a second.
  // The locks of large transactions count only in the second.
  bool live_bytes_exceed(uint64_t limit, base::Instant now) const;
  bool live_large_bytes_exceed(uint64_t limit, base::Instant now) const;
  base::WallMs oldest_large_ms() const { return oldest_large_ms_; }  // its start, while that limit is exceeded
  // Likewise, the attempt with the most bytes of large locks.
  const std::pair<model::AttemptId, uint64_t>& largest_attempt() const { return largest_attempt_; }
  bool has_large_locks() const { return large_bytes_ != 0; }
  std::span<const model::TxnEntry> locks(const model::PartitionId& partition, std::string_view key) const;
  const model::TxnEntry* decision(const model::PartitionId& partition, std::string_view key,
                                  const model::AttemptId& attempt) const;
  using Each = std::function<void(const std::string& key, const model::TxnEntry& entry)>;
  void each_lock(const model::PartitionId& partition, const model::Interval& keys, const Each& each) const;
  void each_decision(const model::PartitionId& partition, const Each& each) const;
  // Visits the locks in key order until `test` returns true.
  using Test = std::function<bool(const std::string& key, const model::TxnEntry& lock)>;
  bool any_lock(const model::PartitionId& partition, const model::Interval& keys, const Test& test,
                bool reverse = false) const;

  // For the engine.
  base::Status load(Source& index);
  // Applies a valid txn_put or txn_del record that the index already reflects. Returns its attempt, and whether the
  // entry existed.
  std::pair<model::AttemptId, bool> apply(model::ExtentId extent, const model::RecordView& record);
  // The same for a record that is only in the log.
  void apply_logged(model::ExtentId extent, const model::RecordView& record);
  // The net effect on the index of apply_logged() since the last call. Most entries are gone again by then.
  std::map<std::string, TxnRowChange> take_row_changes();
  void free(model::ExtentId extent, const model::Interval& keys);

 private:
  struct OfKey {
    std::vector<model::TxnEntry> held;
    std::ptrdiff_t indexed = 0;  // this many, at the front, have a row
  };
  struct Decision {
    model::TxnEntry entry;
    bool indexed = false;
  };
  struct OfExtent {
    std::map<std::string, OfKey, base::BytesLess> locks;
    std::map<std::pair<std::string, model::AttemptId>, Decision> decisions;
  };
  enum class Previous : uint8_t { none, logged, indexed };
  const OfExtent* find(const model::PartitionId& partition, std::string_view key) const;
  void each_part(const model::PartitionId& partition,
                 const std::function<void(const OfExtent&, const model::Interval&)>& each) const;
  void recount(base::Instant now) const;
  Previous change(model::ExtentId extent, const model::RecordView& record, bool indexed);
  Previous change_lock(OfExtent& of, const model::RecordView& record, const model::AttemptId& attempt, bool indexed);
  Previous change_decision(OfExtent& of, const model::RecordView& record, const model::AttemptId& attempt,
                           bool indexed);

  const Catalog& catalog_;
  std::map<model::ExtentId, OfExtent> extents_;  // none is empty
  std::vector<std::string> stale_rows_;          // of indexed entries that the log has removed or replaced
  uint64_t bytes_ = 0, large_bytes_ = 0;         // the first includes the second
  uint64_t unindexed_lock_bytes_ = 0;
  mutable uint64_t removed_bytes_ = 0, removed_large_bytes_ = 0;
  mutable base::WallMs oldest_large_ms_ = 0;
  mutable std::pair<model::AttemptId, uint64_t> largest_attempt_{};
  mutable base::Instant recount_at_{};
};

}  // namespace cantle::store
