// The machine-readable fields of `zkctl explain --json`. Each function adds members to an open JSON object.
#pragma once

#include "cmd/zkctl/reach.h"
#include "cmd/zkctl/world.h"
#include "lib/common/daemon/json.h"

namespace cantle::zkctl {

void add_partition_fields(Tool& tool, daemon::Json& json, const model::Metadata& map, const model::Partition& partition,
                          const Nodes& nodes, const Partds& partds, bool fenced = false);
void add_server_fields(daemon::Json& json, const model::StatusReply& status);
void add_operation_fields(daemon::Json& json, const OpEntry& operation);

}  // namespace cantle::zkctl
