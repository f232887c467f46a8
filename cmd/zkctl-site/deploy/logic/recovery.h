// The steps that undo a failed change, and those that rebuild ZooKeeper and the tables from the surviving hosts.
#pragma once

#include "cmd/zkctl-site/deploy/logic/steps.h"

namespace cantle::deploy {

// After a failed step, take the first steps, survey again, and take the second.
std::vector<Step> plan_rollback(const State& state, const Step& failed);
std::vector<Step> plan_restarts(const State& state, const std::vector<Step>& rollback);

// A survivor's ZooKeeper data may lack committed changes, so the ensemble starts empty and zkctl rebuild fills it.
std::vector<Step> plan_rebuild(const State& state);

// Whether the hosts that are down, or skipped, leave ZooKeeper without a majority.
bool lacks_majority(const State& state);
// What to do when repeating the deploy cannot help, because too many hosts are down. Otherwise empty.
std::string recovery_procedure(const State& state);
// Empty unless two hosts are down while ZooKeeper works. Partitions may then have lost their majority.
std::string partition_recovery_advice(const State& state);

}  // namespace cantle::deploy
