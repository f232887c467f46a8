// Finds the hash tags that keep a partition above its table's split thresholds.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

// Asks the leaders of partitions that cover a single slot, and adds to the problems.
void find_large_tags(Tool& tool, Overview& o, base::Duration timeout);

}  // namespace cantle::zkctl
