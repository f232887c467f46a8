// Program: the skeleton of every main(). A program declares its own flags and subcommands, and the skeleton does the
// rest: the shared flags, the configuration file, signals, dispatch, error output and the exit status (see app.h).
//
//   int main(int argc, char** argv) {
//     daemon::GlobalFlags flags;
//     daemon::Program app("Store and serve records.", flags);
//     app.add_option("--rack", rack, "Rack name");
//     app.add_command("run", "Run the daemon", "example: recordd run --rack r1", [&] { return serve(flags, rack); });
//     return app.run(argc, argv);
//   }
//
// A command line must name exactly one subcommand, so a table that is named like a subcommand is still an argument.
// Ownership: `flags` and every variable that is bound to an option must live until run() returns.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/daemon/app.h"
#include "lib/common/daemon/cli/app.h"
#include "lib/common/daemon/cli/option_source.h"
#include "lib/common/daemon/help.h"

namespace cantle::daemon {

class Program : public cli::App {
 public:
  // `log_level` is the default of --log-level. Interactive tools pass "warn", because they print their results.
  Program(std::string_view description, GlobalFlags& flags, std::string_view log_level = "info");

  // Adds a subcommand that runs `body`. help.h describes `footer`.
  cli::App* add_command(std::string_view name, std::string_view help, std::string_view footer, Body body);

  // Parses the command line, runs its subcommand, and returns the exit status.
  int run(int argc, char** argv);
  // For work that all subcommands share, such as a check of the flags. `body` does that work and calls run_command().
  int run(int argc, char** argv, const Body& body);
  base::Result<int> run_command() const;

  const GlobalFlags& flags() const { return flags_; }
  // Where an option's value comes from. Valid only inside run().
  Source source(std::string_view option) const;

 private:
  GlobalFlags& flags_;
  std::vector<std::string> arguments_;
  std::vector<std::pair<const cli::App*, Body>> commands_;
};

// --- servers that have an ID and a data directory --------------------------------------------------------------------

void add_session_flag(cli::App& app, uint32_t& session_ms);

// Checks the flags that a server needs to join a cluster, and reads own.coord_auth. Returns the cluster's token.
base::Result<std::string> prepare_server(const GlobalFlags& flags, DaemonFlags& own);

// Handles SIGHUP: reloads `options`, the roles, the audit log and the token. `apply` puts `options` into effect.
base::Status reload_server(const GlobalFlags& flags, DaemonFlags& own, std::set<std::string> options = {},
                           const std::function<base::Status()>& apply = base::ok);

}  // namespace cantle::daemon
