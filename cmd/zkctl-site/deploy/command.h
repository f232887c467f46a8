// zkctl deploy: makes the hosts and the cluster match a setup directory. See cantle-install(7).
//
// It keeps no list of finished steps. Each run surveys the hosts and the cluster (survey.h), checks them
// (logic/checks.h), derives the remaining steps (logic/steps.h) and performs them (executor.h).
#pragma once

#include <string>
#include <vector>

#include "cmd/zkctl/tool.h"

namespace cantle::deploy {

struct DeployFlags {
  std::string directory, package;
  std::vector<std::string> ssh_options;
  std::string timeout = "10m";
  bool dry_run = false, allow_downtime = false, force = false, accept_loss = false, plaintext_zookeeper = false;
  std::string skip, reset_zookeeper, recover_from;  // hosts
};
base::Result<int> run_deploy(zkctl::Tool& tool, const DeployFlags& flags);

}  // namespace cantle::deploy
