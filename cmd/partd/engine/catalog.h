// Catalog: the open index and the in-memory copy of its replica and extent rows.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <unordered_map>
#include <utility>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/index/apply.h"
#include "cmd/partd/engine/index/compression_policy.h"
#include "cmd/partd/engine/log/replica_log.h"
#include "cmd/partd/engine/log/txn_entries.h"
#include "cmd/partd/engine/state/expiry_ranges.h"
#include "lib/common/model/map/compression.h"

namespace cantle::store {

constexpr JournalPosition kBeginning{1, 0, 1};

class Catalog {
 public:
  explicit Catalog(const Environment& env) : env_(env) {}

  base::Status open_index(RecoveryReport& report);
  base::Status create_meta(bool rebuilding);
  Log* find_log(const model::PartitionId& partition) const;
  Log* find_log(const TenureId& id) const;  // null if the live log belongs to another assignment
  // Also returns find_log().
  const Log* footprint(const model::PartitionId& partition, base::Footprint& f) const;
  const TenureRow* find_row(const TenureId& id) const;
  // Like Log::update_metadata(), for a replica in any state. Does nothing if there is none.
  void update_metadata(const TenureId& id, const std::function<void(TenureRow&)>& change);
  base::Result<const Log*> readable(const model::PartitionId& partition) const;
  base::Result<Log*> quorum_log_of(const model::PartitionId& partition) const;
  Done unbusy(const model::PartitionId& partition, Done done);
  void put_other(TenureRow row);
  void update_extent(model::ExtentId extent, ExtentRow row);
  void update_extents(const std::map<model::ExtentId, ExtentRow>& changed);
  void reassign_pieces(const TenureId& from, const TenureRow& to);
  void count_quorum_logs();
  void job_applied(const ApplyJob& done);
  void add_log(const std::shared_ptr<Log>& log);
  void erase_other(const TenureId& id);
  bool mark_busy(const model::PartitionId& partition) { return busy_.insert(partition).second; }
  void raise_highest(const model::Version& version) { highest_ = std::max(highest_, version); }

  const std::shared_ptr<Index>& index() const { return index_; }
  const std::unordered_map<model::PartitionId, std::shared_ptr<Log>>& live() const { return live_; }
  const std::map<TenureId, TenureRow>& others() const { return others_; }
  // Subsets of others().
  std::vector<const TenureRow*> others_of(const model::PartitionId& partition) const;
  std::vector<const TenureRow*> parents_of(const model::PartitionId& partition) const;
  const std::set<TenureId>& aside() const { return aside_; }
  const std::set<std::pair<uint64_t, TenureId>>& trash() const { return trash_; }  // by expiry time
  uint64_t extent_updates() const { return extent_updates_; }
  const std::map<model::ExtentId, ExtentRow>& extents() const { return extents_; }
  const std::set<model::PartitionId>& busy() const { return busy_; }
  size_t quorum_logs() const { return quorum_logs_; }
  const model::Version& highest() const { return highest_; }
  const JournalPosition& index_applied() const { return index_applied_; }
  bool had_series() const { return had_series_; }
  TxnEntries& txn_entries() { return txn_entries_; }
  CompressionPolicy<model::TableUuid>& compression() { return compression_; }
  ExpiryRanges& expiries() { return expiries_; }
  const ExpiryRanges& expiries() const { return expiries_; }

 private:
  base::Status load_rows();
  void store_extent(model::ExtentId extent, ExtentRow row);

  const Environment& env_;

  std::shared_ptr<Index> index_;
  std::unordered_map<model::PartitionId, std::shared_ptr<Log>> live_;
  absl::flat_hash_map<model::PartitionId, Log*> lookup_;  // of `live_`; not iterated, because its order varies by run
  std::map<TenureId, TenureRow> others_;                  // aside, trash, ended
  std::map<model::ExtentId, ExtentRow> extents_;          // as of the last apply
  std::set<model::PartitionId> busy_;                     // a create, retag, … of it is under way
  size_t quorum_logs_ = 0;                                // of `live_`
  std::set<TenureId> aside_;
  std::set<std::pair<uint64_t, TenureId>> trash_;
  std::set<std::pair<model::PartitionId, TenureId>> parents_;  // by child
  uint64_t extent_updates_ = 0;
  model::Version highest_;
  JournalPosition index_applied_;  // as the index's meta row says
  bool had_series_ = false;        // when the index was opened
  TxnEntries txn_entries_{*this};
  CompressionPolicy<model::TableUuid> compression_{
      {env_.config.uncompressed_tables.begin(), env_.config.uncompressed_tables.end()}};
  ExpiryRanges expiries_;
};

}  // namespace cantle::store
