// Divides a pipeline of single-key commands into parts that can run at the same time.
//
// Invariants
//   * The commands of one Redis Cluster slot are in one part, in their order.
//   * A part has the keys of one partition, unless the table puts keys of one slot into several.
#pragma once

#include <span>
#include <vector>

#include "cmd/respgate/server/unit.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::respgate {

struct PipelinePart {
  model::PartitionId partition{};  // of its first key
  std::vector<Unit*> units{};
};

// The first part has the first unit. Empty if any unit may block, or may use something other than its one key.
std::vector<PipelinePart> divide_by_slot(const model::Metadata& map, std::span<Unit* const> units);

}  // namespace cantle::respgate
