// The receiver's side of range digests.
#pragma once

#include "lib/store/index/range_digest.h"

namespace cantle::store {

class Readers;

// Reads a bounded amount of data, because it runs on the event loop.
std::vector<uint32_t> equal_ranges(Readers& readers, const model::PartitionId& partition,
                                   const std::vector<model::DigestRange>& ranges);

}  // namespace cantle::store
