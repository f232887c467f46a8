// Decides which extents of a memtable are flushed to a sorted run, and which to the tree.
#pragma once

#include <cstdint>
#include <set>

#include "lib/store/index/index.h"
#include "lib/store/index/overlay.h"

namespace cantle::store {

// The extents whose records are spread so thinly over the stored ones that the tree would cost several times their
// size. None if the flush is small: its few pages cost less than another run costs readers.
base::Result<std::set<model::ExtentId>> scattered_extents(Source& source, const Half& half);

}  // namespace cantle::store
