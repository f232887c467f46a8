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

#include "lib/model/interval.h"
#include "lib/model/txn_state.h"

namespace cantle::store {

class Catalog;
class Source;

class TxnEntries {
 public:
  explicit TxnEntries(const Catalog& catalog) : catalog_(catalog) {}

  bool empty() const { return extents_.empty(); }
  uint64_t bytes() const { return bytes_; }
  std::span<const model::TxnEntry> locks(const model::PartitionId& partition, std::string_view key) const;
  const model::TxnEntry* decision(const model::PartitionId& partition, std::string_view key,
                                  const model::AttemptId& attempt) const;
  using Each = std::function<void(const std::string& key, const model::TxnEntry& entry)>;
  void each_lock(const model::PartitionId& partition, const model::Interval& keys, const Each& each) const;
  void each_decision(const model::PartitionId& partition, const Each& each) const;

  // For the engine.
  base::Status load(Source& index);
  // Applies a valid txn_put or txn_del record. Returns its attempt, and whether the entry existed.
  std::pair<model::AttemptId, bool> apply(model::ExtentId extent, const model::RecordView& record);
  void free(model::ExtentId extent, const model::Interval& keys);

 private:
  struct OfExtent {
    std::map<std::string, std::vector<model::TxnEntry>, std::less<>> locks;
    std::map<std::pair<std::string, model::AttemptId>, model::TxnEntry> decisions;
  };
  const OfExtent* find(const model::PartitionId& partition, std::string_view key) const;
  void each_part(const model::PartitionId& partition,
                 const std::function<void(const OfExtent&, const model::Interval&)>& each) const;
  bool remove(model::ExtentId extent, const std::string& key, model::TxnEntryKind kind,
              const model::AttemptId& attempt);

  const Catalog& catalog_;
  std::map<model::ExtentId, OfExtent> extents_;  // none is empty
  uint64_t bytes_ = 0;
};

}  // namespace cantle::store
