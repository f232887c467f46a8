// The value of dropped/<table uuid>, with what is needed to restore the table from the servers' trash.
//
// It extends Dropped (layout.h) with lines that earlier releases ignore. It holds no keys, because anyone may read it.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/map/metadata.h"
#include "lib/common/model/timeline.h"

namespace cantle::coord {

// Keeps the znode far below ZooKeeper's limit. A table with more replicas is recorded without them.
constexpr size_t kDroppedReplicasMax = 50000;

struct DroppedTable {
  std::string name{};
  // Only the keyspace, replication, replicas, options and timeline. None: an earlier release dropped the table.
  std::optional<model::Metadata> definition{};
  // For each partition, the replica_tag() of the replicas that answered reads when the table was dropped.
  std::vector<std::vector<std::string>> partitions{};
};

// Enough of an assignment ID to tell the final replicas from those that moves and splits left in the trash.
std::string replica_tag(const model::AssignmentId& assignment);

std::string dropped_table_text(const model::Metadata& final_map);
base::Result<DroppedTable> parse_dropped_table(std::string_view text);

// The value of /dropped itself, which is empty until a record is pruned.
std::string pruned_drops_text(model::Timeline highest);
// Of that value, or of a record.
model::Timeline dropped_timeline(std::string_view text);

}  // namespace cantle::coord
