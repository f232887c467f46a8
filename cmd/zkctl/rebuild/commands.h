// zkctl inventory and zkctl rebuild.
#pragma once

#include "cmd/zkctl/tool.h"

namespace cantle::rebuild {

struct InventoryFlags {
  std::string data_dir, index_dir, file;
};
base::Result<int> run_inventory(zkctl::Tool& tool, const InventoryFlags& flags);

struct RebuildFlags {
  std::vector<std::string> sources;
  std::string lost, choose;  // comma-separated
  bool dry_run = false, replace = false, new_timeline = false;
};
base::Result<int> run_rebuild(zkctl::Tool& tool, const RebuildFlags& flags);

}  // namespace cantle::rebuild
