// Performs one step of zkctl deploy.
#pragma once

#include "cmd/zkctl/deploy/logic/steps.h"
#include "cmd/zkctl/deploy/payload.h"
#include "cmd/zkctl/deploy/remote.h"

namespace cantle::deploy {

// `state` is the one that the step was planned from.
base::Status perform(const Remote& remote, const Payload& payload, const State& state, const Step& step);

}  // namespace cantle::deploy
