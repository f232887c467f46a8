// The problem few-replicas: a table still has the replica count of a cluster that was too small for three.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

base::Status find_few_replicas(Tool& tool, Overview& o);

}  // namespace cantle::zkctl
