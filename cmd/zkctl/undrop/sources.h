// Chooses the replicas in the trash from which each key range of a dropped table is copied. A pure function.
//
// The trash also holds replicas that moves and splits left behind. They may have records that were deleted later, so
// they are used only where none of the final replicas is left.
#pragma once

#include <cstddef>
#include <vector>

#include "lib/common/model/messages/trash_messages.h"
#include "lib/control/coord/dropped_table.h"

namespace cantle::zkctl::undrop {

struct Source {
  model::ServerId server{};
  model::TrashedReplica replica{};
};

// From best to worst.
enum class Coverage : uint8_t {
  all,       // of the final replicas
  majority,  // of them, so writes acknowledged by a majority are there
  minority,
  outdated,  // only replicas that were replaced, incomplete or damaged
  none,
};

struct Range {
  model::Interval interval{};
  std::vector<Source> sources{};  // the newest version of each key among them counts
  size_t needed = 0;              // of the sources, if some cannot be read
  Coverage coverage = Coverage::none;
  bool unapplied = false;  // a majority had log blocks that they did not apply, and which may have been acknowledged
};

// The ranges are in order and cover all keys.
std::vector<Range> choose_sources(const coord::DroppedTable& table, const std::vector<Source>& trash);

}  // namespace cantle::zkctl::undrop
