// Reads the state of a site's hosts and cluster, and changes neither.
#pragma once

#include "cmd/zkctl/deploy/payload.h"
#include "cmd/zkctl/deploy/remote.h"

namespace cantle::deploy {

// An unreachable host or coordination service is part of the state, not an error.
base::Result<State> survey(const Remote& remote, const Payload& payload);

}  // namespace cantle::deploy
