// ExpiryRanges: when the first record of each key range can expire, and which extents lack a complete expiry index
// (lib/store/index/expiry_index.h). It is a copy of part of the extent rows, so its size does not depend on the keys.
//
// Threads: the loop's. Report changes in the order in which their index transactions committed.
#pragma once

#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "lib/common/base/time.h"
#include "lib/store/index/rows.h"

namespace cantle::store {

class ExpiryRanges {
 public:
  struct Change {
    struct Range {
      model::Interval keys;
      base::WallMs due_ms = 0;
    };
    Change(model::ExtentId id, const ExtentRow& row);

    model::ExtentId extent;
    std::vector<Range> ranges;  // only those that may have a record with a TTL
    bool indexed;
  };

  void apply(const Change& change);
  // kNoExpiry if the part has no record with a TTL.
  base::WallMs next_due(const Part& part) const;
  // The same for the range that contains one key.
  base::WallMs next_due(model::ExtentId extent, std::string_view key) const;
  const std::set<model::ExtentId>& unindexed() const { return unindexed_; }

 private:
  std::map<model::ExtentId, std::vector<Change::Range>> extents_;
  std::set<model::ExtentId> unindexed_;
};

}  // namespace cantle::store
