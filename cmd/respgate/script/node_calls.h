// Cluster clients send a change of the function libraries to every node, but the gateways share one set of libraries.
#pragma once

#include "cmd/respgate/commands/command.h"

namespace cantle::respgate {

// Runs `change`. On the Cluster port, each other gateway then accepts the same request once, while it is `in_effect`.
Outcome run_once_per_cluster(const Call& call, DataHandler change, bool (*in_effect)(const Call&));

}  // namespace cantle::respgate
