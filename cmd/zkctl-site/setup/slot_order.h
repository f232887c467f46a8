// Release 0.8.0 wrote pipeline-order = "slot" into each new site, which lets the ordinary Redis port reorder a
// pipeline. setup removes that line once, if the plan has `scale_out` but not `order_reviewed`.
#pragma once

#include "cmd/zkctl-site/setup/plan.h"
#include "cmd/zkctl-site/setup/site.h"

namespace cantle::zkctl::setup {

// Keeps a line that the operator has moved or rewritten, and says what it did for each host.
base::Status remove_slot_order(const Site& site, const Plan& plan);

}  // namespace cantle::zkctl::setup
