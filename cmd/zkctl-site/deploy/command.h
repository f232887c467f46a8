// zkctl deploy: makes the hosts and the cluster match a setup directory. See cantle-install(7).
//
// It keeps no list of finished steps. Each run surveys the hosts and the cluster (survey.h), checks them
// (logic/checks.h), derives the remaining steps (logic/steps.h) and performs them (executor.h).
#pragma once

#include "lib/control/zkctl/command_line.h"

namespace cantle::deploy {

base::Result<int> run_deploy(const daemon::GlobalFlags& global, const DeployFlags& flags);

}  // namespace cantle::deploy
