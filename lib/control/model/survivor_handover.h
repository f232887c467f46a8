// The slot removals of a push table that its remaining replicas must finish.
#pragma once

#include "lib/common/model/map/partition.h"

namespace cantle::model {

// The partition's slot removal, if it is past its barrier and the remaining replicas must exchange their records
// because the removed one is dead or incomplete. Otherwise null.
inline const Move* survivor_handover(const Partition& partition) {
  for (const auto& move : partition.moves) {
    // A majority of an even number of slots, less one, is still a majority of the rest.
    if (!move.removes() || slot_count(partition) % 2 == 0) continue;
    const auto state = find_assignment(partition, move.from)->state;
    if ((move.from_dead && state == AssignmentState::leaving) || state == AssignmentState::initializing) return &move;
  }
  return nullptr;
}

}  // namespace cantle::model
