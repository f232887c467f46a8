// Verbs: a tool's subcommands, each with its flags and the function that runs it.
#pragma once

#include "lib/common/base/result.h"
#include "lib/common/daemon/cli/app.h"

namespace cantle::cli {

template <class Context>
class Verbs {
 public:
  template <class Flags>
  using Verb = base::Result<int> (*)(Context&, const Flags&);
  Verbs(App& app, Context& context) : app_(app), context_(context) {}

  // run() calls verb(context, flags) if the command line has this subcommand.
  template <class Flags>
  App* add(App* under, std::string_view name, std::string_view help, Flags& flags, Verb<Flags> verb) {
    auto* sub = under->add_subcommand(name, help);
    runs_.emplace_back(sub, [this, &flags, verb] { return verb(context_, flags); });
    return sub;
  }
  template <class Flags>
  App* add(std::string_view name, std::string_view help, Flags& flags, Verb<Flags> verb) {
    return add(&app_, name, help, flags, verb);
  }
  base::Result<int> run() const {
    for (const auto& [sub, call] : runs_)
      if (sub->parsed()) return call();
    return base::fail(base::Code::usage, "a subcommand is required; see --help");
  }

 private:
  App& app_;
  Context& context_;
  std::vector<std::pair<App*, std::function<base::Result<int>()>>> runs_;
};

}  // namespace cantle::cli
