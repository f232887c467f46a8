// Declares subcommands only when a command line needs them, so that a tool with many subcommands starts quickly.
//
//   cli::App app("Read and write records.");
//   cli::defer(app, "scan count", [&] { add_scan_and_count(app); });
//
// daemon::run() adds the subcommands that an argument names. It adds all of them for help, completion, a usage error
// and a configuration file that has a section for a subcommand.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace CLI {
class App;
}

namespace cantle::cli {

// `add` declares the space-separated subcommands in `names`, and runs at most once. With no names, it runs only when
// all subcommands are added. `app` must come from make_deferring_app(), as that of a cli::App does.
void defer(CLI::App& app, std::string_view names, std::function<void()> add);

std::unique_ptr<CLI::App> make_deferring_app(std::string_view description);
// Adds the deferred subcommands that these arguments need.
void add_needed_subcommands(CLI::App& app, const std::vector<std::string>& arguments);
// Adds those that are still deferred, and returns them.
std::vector<CLI::App*> add_remaining_subcommands(CLI::App& app);

}  // namespace cantle::cli
