// The first step of `zkctl table set NAME redis_format 4`.
#pragma once

#include <string>

#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {

// Marks the table as upgrading, waits until all its servers refuse older gateways, and checks that no key has the
// reserved prefix. If that fails, it removes the mark.
base::Status prepare_redis_upgrade(Tool& tool, const std::string& table, base::Duration timeout);

}  // namespace cantle::zkctl
