// Advice of zkctl status: busy tables whose layout leaves servers without work.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

// If a table leaves servers idle, this measures its write rate, which takes half a second.
std::vector<Problem> find_idle_servers(Tool& tool, const Overview& o, base::Duration timeout);

}  // namespace cantle::zkctl
