// RecentDeletes: the keys of the latest deletes in quorum partitions. Pure.
//
// A transaction's range check must find the keys that were deleted after its read. Looking here spares it the range's
// tombstones, of which a queue can have millions. The oldest deletes of any partition are forgotten first.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <deque>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/model/ids.h"

namespace cantle::store {

class RecentDeletes {
 public:
  static constexpr size_t kBytesMax = size_t{1} << 20;

  // In the order of the partition's log.
  void add(const model::PartitionId& partition, model::Lsn lsn, std::string_view key);
  // Whether a key that `matches` was deleted after `lsn`. Empty if a forgotten one might have been.
  std::optional<bool> any_after(const model::PartitionId& partition, model::Lsn lsn,
                                absl::FunctionRef<bool(std::string_view)> matches) const;
  // Frees what is left of replicas that this server no longer has.
  void prune(absl::FunctionRef<bool(const model::PartitionId&)> exists);

 private:
  struct Delete {
    model::Lsn lsn;
    std::string key;
  };
  struct Partition {
    std::list<Delete> deletes;  // an empty deque would take 512 bytes
    model::Lsn forgotten;       // the highest LSN that is no longer in `deletes`
  };
  static size_t bytes_of(const Delete& entry) { return sizeof entry + (3 * sizeof(void*)) + entry.key.size(); }

  std::map<model::PartitionId, Partition> partitions_;
  std::deque<Partition*> order_;  // one for each delete, oldest first
  size_t bytes_ = 0;
  size_t pruned_size_ = 0;
};

}  // namespace cantle::store
