// The checks that zkctl deploy makes before it changes anything.
#pragma once

#include "cmd/zkctl-site/deploy/logic/state.h"

namespace cantle::deploy {

// Each problem says where it is and what to do.
Words find_problems(const State& state);
// What the operator should know, although the deploy can proceed.
Words find_advice(const State& state);

}  // namespace cantle::deploy
