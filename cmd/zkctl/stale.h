// Stale data directories that wait for the operator, and `node accept`.
#pragma once

#include "cmd/zkctl/verbs.h"
#include "lib/control/coord/dir_marker.h"

namespace cantle::zkctl {

struct StaleNode {
  std::string path;
  int32_t version = 0;
  coord::DirMarker marker;
};
using StaleNodes = std::map<model::ServerId, StaleNode>;
base::Result<StaleNodes> stale_nodes(Tool& tool, const std::map<model::ServerId, NodeEntry>& nodes);
model::StatusProblem stale_problem(const coord::DirMarker& marker);

struct NodeAcceptFlags {
  std::string servers;
  bool accept_loss = false;
};
base::Result<int> node_accept(Tool& tool, const NodeAcceptFlags& flags);

}  // namespace cantle::zkctl
