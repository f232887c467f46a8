// zkctl recover: brings every table and partition map back into service after servers were permanently lost.
#pragma once

#include <string>

#include "cmd/zkctl/cli/verb_list.h"
#include "cmd/zkctl/tool.h"

namespace cantle::recovery {

struct RecoverFlags {
  std::string lost, timeout = "24h";
  bool accept_loss = false, dry_run = false, no_wait = false, progress = false;
};

base::Result<int> run_recover(zkctl::Tool& tool, const RecoverFlags& flags);

void add_recover_verb(cli::App& app, zkctl::Verbs& verbs, RecoverFlags& f);

}  // namespace cantle::recovery
