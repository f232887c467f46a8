// Distribution groups: splitter changes the primary table and waits for the secondaries (lib/control/route/group.h).
#pragma once

#include "cmd/splitter/drive.h"
#include "lib/control/cluster/groups.h"

namespace cantle::splitter {

inline client::Groups groups(Cluster& cluster) { return {cluster.coord(), cluster.md()}; }

// If `table` is a secondary, replaces it and the names of its partitions with those of the primary.
base::Status redirect_to_primary(Cluster& cluster, std::string& table, std::initializer_list<std::string*> partitions);

// Continues a finished drive until the secondaries have copied its result. If the map does not know `attempt`, waits
// for the whole keyspace. The timeout includes the time that the drive took.
base::Result<Driven> await_group(Cluster& cluster, const std::string& table, const model::AttemptId& attempt,
                                 Driven driven, const std::string& timeout, bool progress);

}  // namespace cantle::splitter
