// partc watch: prints the changes of a table as they are committed.
#pragma once

#include "lib/control/partc/tool.h"

namespace cantle::partc {

struct WatchFlags : CommonFlags {
  std::string prefix;
  std::optional<std::string> from{};
  bool initial = false, until_synced = false, cursors = false, stored = false;
  uint64_t limit = 0;
};
base::Result<int> watch(Tool& tool, const WatchFlags& flags);

}  // namespace cantle::partc
