// The replica slot that wins an election between equal logs. Clients try it first while they do not know the leader.
#pragma once

#include <cstddef>
#include <cstdint>

#include "lib/common/model/ids.h"

namespace cantle::model {

inline uint32_t first_leader_slot(const PartitionId& partition, size_t voters) {
  return voters == 0 ? 0 : partition.bytes.back() % static_cast<uint32_t>(voters);
}

}  // namespace cantle::model
