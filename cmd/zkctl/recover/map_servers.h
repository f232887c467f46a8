// The metadata servers of one table, for `zkctl recover` and `zkctl md leave`: which of them are lost, and how the
// table gets a majority back.
//
// A change of a map is decided by the compare-and-swap of TableConfig, so removing servers from the list cannot fork
// the map. It only lowers the number of copies, and is done only while every remaining live server has the current one.
#pragma once

#include <string>
#include <vector>

#include "cmd/zkctl/tool.h"

namespace cantle::recovery {

// Removes servers that are down from the table's list, whether or not a majority of the rest is running.
// unavailable: no remaining server is live, or one that is lacks the current map.
base::Result<model::TableConfig> remove_map_servers(zkctl::Tool& tool, const std::string& table,
                                                    const std::vector<model::ServerId>& down);

// True if the metadata server answers and has the map that TableConfig names.
bool has_current_map(zkctl::Tool& tool, const model::ServerId& server, const model::TableConfig& config);
// That map, encoded, from the memory of one of these partition servers. not_found: none has this version.
base::Result<std::string> map_from_partition_servers(zkctl::Tool& tool, const zkctl::TableEntry& table,
                                                     const std::vector<model::ServerId>& servers);

}  // namespace cantle::recovery
