// zkctl node space: shows what uses each partition server's disk, and why it is not freed.
#pragma once

#include <string>

#include "cmd/zkctl/cli/verb_list.h"
#include "cmd/zkctl/tool.h"

namespace cantle::zkctl::space {

struct SpaceFlags {
  std::string server;  // empty: every partition server that is not marked dead
  std::string timeout = "5s";
};

base::Result<int> node_space(Tool& tool, const SpaceFlags& flags);

void add_space_verb(cli::App& app, Verbs& verbs, SpaceFlags& f);

}  // namespace cantle::zkctl::space
