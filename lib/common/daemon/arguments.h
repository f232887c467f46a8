// Parses a command line with CLI11 so that values reach the program unchanged. Internal to lib/common/daemon.
//
// On its own, CLI11 2.1 splits "[a,b]" into a list, treats "++" as syntax, ignores "--" once a list has an element,
// takes the next argument for "--flag=", reads "-hello" as -h, and converts "010" as octal.
//
// "help SUBCOMMAND" means "SUBCOMMAND --help". A last positional named "command" is another program's command line: a
// "--" that seems to start it in the wrong place is refused, and so are options after its first word without a "--".
#pragma once

#include <string>
#include <vector>

namespace CLI {
class App;
class Option;
}  // namespace CLI

namespace cantle::daemon {

// True if --help, --help-all, -h, --version or -V appears as an option, not as a value.
bool asks_for_help(const CLI::App& app, const std::vector<std::string>& arguments);
// The first argument that is neither a global option nor its value. Empty if there is none.
std::string first_subcommand(const CLI::App& app, const std::vector<std::string>& arguments);

// The value as the option stores it: "2s" is "2000" for --session-ms.
std::string in_own_unit(const CLI::Option& option, std::string value);

// Makes the options of `app` and its subcommands accept units and refuse malformed numbers. parse_arguments() calls
// it, so only a subcommand that is added during parsing needs another call.
void add_value_filters(CLI::App& app);

// `arguments` excludes the program name. Throws CLI::ParseError, as App::parse does.
void parse_arguments(CLI::App& app, const std::vector<std::string>& arguments);

}  // namespace cantle::daemon
