// zkctl status --html: one page without scripts or external resources.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

constexpr size_t kPageRowsMax = 500;  // of a table's partitions, of the operations and of the conditions

std::string status_page(const Overview& overview, const std::string& cluster, base::WallMs now);

}  // namespace cantle::zkctl
