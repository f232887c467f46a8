// ZooKeeper numbers sequential znodes with a signed 32-bit counter per parent. Past its maximum, creates fail or get
// negative numbers. Only recreating the parent resets the counter.
#pragma once

#include "lib/common/coord/coord.h"

namespace cantle::coord {

constexpr uint32_t kQueueResetAt = uint32_t{1} << 30;

// A multi that empties and recreates a notification queue, or no operations if none of its `entries` has reached
// kQueueResetAt. A queue that is too long for one multi is only shortened.
std::vector<Op> queue_reset(const std::string& queue, const std::vector<std::string>& entries);

}  // namespace cantle::coord
