// Verbs: zkctl's subcommands, each with its flags and the function that runs it.
//
// A group of subcommands that one file implements declares them in that file, so a new one changes no other.
#pragma once

#include "cmd/zkctl/tool.h"
#include "lib/control/cluster/verbs.h"

namespace cantle::zkctl {

using Verbs = cli::Verbs<Tool>;

inline void add_timeout(cli::App* sub, std::string& timeout) {
  sub->add_option("--timeout", timeout, "Time limit (250ms, 5s, 2m)")->capture_default_str();
}

}  // namespace cantle::zkctl
