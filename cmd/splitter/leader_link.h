// Checks before a merge that the leaders of the two partitions can reach each other.
#pragma once

#include "cmd/splitter/cluster.h"

namespace cantle::splitter {

// conflict: each leader reports the other as unreachable, and the remaining servers are too few to finish the merge.
// It passes if a leader is unknown or does not answer, because the leaders check again before they pause writes.
base::Status check_leader_link(Cluster& cluster, const model::Metadata& map, const model::Partition& low,
                               const model::Partition& high);

}  // namespace cantle::splitter
