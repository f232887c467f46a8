// Derives the problems that zkctl status reports from what it has collected. No I/O.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

// Fills `conditions`, `absent`, `problems` and each table's `unhealthy`.
void find_problems(Overview& o);

size_t live_metadata_servers(const model::TableConfig& config, const Nodes& nodes);

}  // namespace cantle::zkctl
