// The condition of zkctl wait --can-stop.
#pragma once

#include "cmd/zkctl/hosts/tolerance.h"

namespace cantle::zkctl {

// Why the host cannot be stopped now; empty if it can. not_found: the cluster has no such host.
base::Result<std::string> why_host_is_needed(Tool& tool, const std::string& host, PushBacklog& backlog);

}  // namespace cantle::zkctl
