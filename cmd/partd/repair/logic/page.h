// Page: a key range as one replica read it, and the range hashes that replicas compare.
//
// Hashes cover live records only, because replicas collect tombstones at different times.
#pragma once

#include <optional>
#include <vector>

#include "lib/common/model/messages/repair_messages.h"

namespace cantle::proto::repair {

using Rows = std::vector<model::RepairRow>;

struct Page {
  model::Interval range;
  Rows rows;                           // in key order, tombstones included
  std::optional<model::Interval> gap;  // a damaged range that contains `range`; then there are no rows
  model::Lsn lsn;

  const model::RepairRow* find(const std::string& key) const;
  // A record's bucket depends only on its key.
  std::vector<uint64_t> hashes(size_t buckets) const;
};

// The reply to `request` from a replica that has read `page`.
model::RepairReadReply answer(const model::RepairRead& request, Page page);

}  // namespace cantle::proto::repair
