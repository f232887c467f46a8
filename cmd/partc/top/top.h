// partc top: lists the busiest partitions.
#pragma once

#include "lib/control/partc/tool.h"

namespace cantle::partc {

struct TopFlags : CommonFlags {
  std::string interval = "2s", sort = "requests";
  uint32_t limit = 20;            // 0: all
  std::optional<uint32_t> count;  // 0: until interrupted, the default on a terminal; elsewhere the default is 1
};

base::Result<int> top(Tool& tool, const TopFlags& flags);

}  // namespace cantle::partc
