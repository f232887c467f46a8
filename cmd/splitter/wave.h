// A wave: several splits and merges of one table that start in one transaction and run side by side.
#pragma once

#include <string>
#include <vector>

#include "cmd/splitter/cluster.h"
#include "lib/common/model/map/operation.h"

namespace cantle::splitter {

// Returns one status for each operation, which must be a SPLIT or a MERGE. After `limit` or a signal the metadata
// servers take over the unfinished ones, whose status is `cancelled`.
std::vector<base::Status> run_wave(Cluster& cluster, const std::string& table,
                                   const std::vector<model::Operation>& operations, base::Duration limit);

}  // namespace cantle::splitter
