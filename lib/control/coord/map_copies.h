// Whether a table's partition map has lost copies. zkctl status and mdserver's metrics share this rule.
#pragma once

#include <algorithm>
#include <set>

#include "lib/common/model/map/table_config.h"

namespace cantle::coord {

// `absent` holds the cluster's metadata servers that are down or dead. Each absent member is one missing copy. A map
// with a single member lacks one if any server is absent, so that removing lost members does not hide the risk.
inline size_t missing_map_copies(const model::TableConfig& config, const std::set<model::ServerId>& absent) {
  const auto& members = config.metadata_servers;
  if (members.size() == 1) return absent.empty() ? 0 : 1;
  return std::count_if(members.begin(), members.end(), [&](const auto& id) { return absent.contains(id); });
}

// Also counts one missing copy for a map with one or two members, if more metadata servers are `running`.
inline size_t missing_map_copies(const model::TableConfig& config, const std::set<model::ServerId>& absent,
                                 size_t running) {
  const bool can_grow = config.metadata_servers.size() < std::min<size_t>(running, 3);
  return std::max<size_t>(can_grow ? 1 : 0, missing_map_copies(config, absent));
}

}  // namespace cantle::coord
