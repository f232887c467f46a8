// partc lock: runs a command while holding a lock.
#pragma once

#include "lib/control/partc/tool.h"

namespace cantle::partc {

struct LockFlags : CommonFlags {
  std::string key, lock_ttl = "15s", wait, owner;
  std::vector<std::string> command;
  std::optional<int> busy_status{};
};
base::Result<int> run_locked(Tool& tool, const LockFlags& flags);

}  // namespace cantle::partc
