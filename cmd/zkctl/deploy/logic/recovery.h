// The steps that undo a failed change, and those that rebuild ZooKeeper and the tables from the surviving hosts.
#pragma once

#include "cmd/zkctl/deploy/logic/steps.h"

namespace cantle::deploy {

// After a failed step, take the first steps, survey again, and take the second.
std::vector<Step> plan_rollback(const State& state, const Step& failed);
std::vector<Step> plan_restarts(const State& state, const std::vector<Step>& rollback);

// A survivor's ZooKeeper data may lack committed changes, so the ensemble starts empty and zkctl rebuild fills it.
std::vector<Step> plan_rebuild(const State& state);

}  // namespace cantle::deploy
