// Merging of sorted runs, one transaction at a time.
//
// Each step moves the lowest rows of the inputs to the output and frees their blocks. A merge therefore needs little
// extra space, does not change what readers see, and continues after a crash.
#pragma once

#include "lib/store/index/runs/run_reader.h"

namespace cantle::store {

// Starts the merge that plan_merge() asks for, if any, and advances the smallest merge in progress.
base::Status advance_merges(WriteTxn& tree, RunReader& reader, const MergeStep& step);

}  // namespace cantle::store
