// Checks that each host reaches ZooKeeper and the metadata servers, and that ZooKeeper's servers reach each other.
// Most of these connections are idle until a failover. Partition servers check their own links with heartbeats.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

// Sets `blocked_links`, and adds a problem for each. Needs `server_hosts`.
void find_blocked_links(Tool& tool, Overview& o, base::Duration timeout);

}  // namespace cantle::zkctl
