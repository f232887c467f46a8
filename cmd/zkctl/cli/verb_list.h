// Verbs: zkctl's subcommands, each with its flags and the function that runs it.
//
// A group of subcommands that one file implements declares them in that file, so a new one changes no other.
#pragma once

#include "cmd/zkctl/tool.h"
#include "lib/common/daemon/cli/app.h"

namespace cantle::zkctl {

class Verbs {
 public:
  explicit Verbs(Tool& tool) : tool_(tool) {}

  template <class Flags>
  cli::App* add(cli::App* under, const char* name, const char* says, Flags& flags,
                base::Result<int> (*verb)(Tool&, const Flags&)) {
    auto* sub = under->add_subcommand(name, says);
    runs_.emplace_back(sub, [this, &flags, verb] { return verb(tool_, flags); });
    return sub;
  }
  base::Result<int> run() {
    for (auto& [sub, run] : runs_)
      if (sub->parsed()) return run();
    return base::fail(base::Code::usage, "a subcommand is required; see zkctl --help");
  }

 private:
  Tool& tool_;
  std::vector<std::pair<cli::App*, std::function<base::Result<int>()>>> runs_;
};

inline void add_timeout(cli::App* sub, std::string& timeout) {
  sub->add_option("--timeout", timeout, "Time limit (250ms, 5s, 2m)")->capture_default_str();
}

}  // namespace cantle::zkctl
