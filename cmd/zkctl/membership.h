// Subcommands that change where replicas belong: node drain, undrain, remove, reserve and set, and the replica count.
#pragma once

#include "cmd/zkctl/verbs.h"

namespace cantle::zkctl {

struct NodeDrainFlags {
  std::string id, timeout = "24h";
  bool dry_run = false, no_wait = false, progress = false, force = false;
};
struct NodeSetFlags {
  std::string id, property, value;
  bool fallback = false;
};

base::Result<int> node_drain(Tool& tool, const NodeDrainFlags& flags);
base::Result<int> node_remove(Tool& tool, const NodeDrainFlags& flags);
base::Result<int> node_undrain(Tool& tool, const NodeFlags& flags);
base::Result<int> node_reserve(Tool& tool, const NodeFlags& flags);
base::Result<int> node_set(Tool& tool, const NodeSetFlags& flags);
// `table set`: changes the replica count, or passes any other option to table_set.
base::Result<int> table_change(Tool& tool, const TableSetFlags& flags);

}  // namespace cantle::zkctl
