// The current tables of a cluster, with their options, timelines and fences.
#pragma once

#include <map>
#include <string>

#include "lib/common/model/map/table_config.h"
#include "lib/common/model/messages/mark_messages.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {

using Catalog = std::map<std::string, model::TableConfig>;
enum class DamagedConfigs { fail, skip };

// Reflects every change that was committed before the call. A coordination service that has lost its data
// (unavailable) or now holds another cluster (identity) is an error, never an empty list. The tool is connected.
base::Result<Catalog> read_catalog(Tool& tool, base::Duration timeout, DamagedConfigs damaged = DamagedConfigs::fail);

// True if the cluster has a record of the table's drop.
base::Result<bool> was_dropped(Tool& tool, const model::TableUuid& table);
// Marker::take() for one table, except that it fails at once with no_such_table if the table is dropped.
base::Result<model::Mark> mark_table(Tool& tool, client::Client& client, const client::MapPtr& map,
                                     base::Duration timeout);

// What a mark says about the partitions of one table.
struct MarkedState {
  model::Timeline timeline{};
  bool any_closed = false, any_open = false;
  bool any_opened = false;  // open after it was closed
  bool partial = false;     // it can hold part of a transaction
  uint64_t fence = 0;       // the highest
};
MarkedState marked_state(const model::Mark& mark, const model::TableUuid& table);

}  // namespace cantle::partc
