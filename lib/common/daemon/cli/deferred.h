// Declares subcommands only when a command line needs them, so that a tool with many subcommands starts quickly.
//
//   cli::App app("Read and write records.");
//   cli::defer(app, "scan count", [&] { add_scan_and_count(app); });
//
// daemon::run() adds the subcommands that an argument names. It adds all of them for help, completion, a usage error
// and a configuration file that has a section for a subcommand.
//
// A program can also leave subcommands to a subprogram: `partc backup` executes partc-backup with the same arguments.
// Both declare these subcommands, so help, completion and `config` work without the subprogram.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace CLI {
class App;
}

namespace cantle::cli {

// `add` declares the space-separated subcommands in `names`, and runs at most once. With no names, it runs only when
// all subcommands are added. `app` must come from make_deferring_app(), as that of a cli::App does.
void defer(CLI::App& app, std::string_view names, std::function<void()> add);

// Makes daemon::run() execute `subprogram` for the space-separated subcommands in `names`.
void delegate(CLI::App& app, std::string_view names, std::string_view subprogram);
// Called by a subprogram's main(). Messages, the process list and the configuration file's section then use the name
// `program`, even if the subprogram was started directly.
void act_as(CLI::App& app, std::string_view program, char** argv);
bool is_subprogram(const CLI::App& app);
// Replaces this process if `subcommand` is delegated, and otherwise does nothing.
base::Status exec_subprogram(const CLI::App& app, const std::string& subcommand, char** argv);
// The path of the program `name` in the directory of the running executable. PATH could lead to another release.
base::Result<std::string> sibling_program(std::string_view name);

std::unique_ptr<CLI::App> make_deferring_app(std::string_view description);
// Adds the deferred subcommands that these arguments need.
void add_needed_subcommands(CLI::App& app, const std::vector<std::string>& arguments);
// Adds those that are still deferred, and returns them.
std::vector<CLI::App*> add_remaining_subcommands(CLI::App& app);

}  // namespace cantle::cli
