// The problem few-replicas: a table has fewer than three replicas, the cluster has servers for more, and nobody
// chose that count.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

base::Status find_few_replicas(Tool& tool, Overview& o);

}  // namespace cantle::zkctl
