// The checks that zkctl deploy makes before it changes anything.
#pragma once

#include "cmd/zkctl/deploy/logic/state.h"

namespace cantle::deploy {

// Each problem says where it is and what to do.
Words find_problems(const State& state);

}  // namespace cantle::deploy
