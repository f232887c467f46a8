// The drill: sets up two sites, performs random operator actions, and checks the tables after each.
#pragma once

#include "test/drill/world.h"

namespace cantle::drill {

// Throws a Violation. Do not run the world's loop afterwards.
void run_drill(World& world, uint64_t seed);

}  // namespace cantle::drill
