// The steps that add and remove ZooKeeper members, map copies and servers.
#pragma once

#include "cmd/zkctl-site/deploy/logic/host_steps.h"

namespace cantle::deploy {

// Starts or changes ZooKeeper's members. Those of leaving hosts that still run stay until retire_servers().
void form_ensemble(const State& state, StepList& list);
// Moves maps and replicas off the leaving servers.
void move_data(const State& state, StepList& list);
void retire_servers(const State& state, StepList& list);

}  // namespace cantle::deploy
