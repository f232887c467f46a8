// Help output and shell completion, derived from a program's CLI11 definitions.
//
// --help prints the description, usage and examples, then the subcommands, arguments and options. Give a subcommand its
// examples as footer lines that start with "example: "; the other lines are printed after its options. A subcommand
// without examples shows those of its own subcommands.
//
// A subcommand only names the program's options, except that it describes those in its examples and those under the
// heading "Options of SUBCOMMAND". A daemon's `run` describes them all.
//
// --help fits 48 lines of 100 columns. If it would be longer, the last groups of options, and then of subcommands, are
// only named. --help-all describes everything, and shows each option's environment variable.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "lib/common/daemon/app.h"

namespace cantle::daemon {

// Installs that layout.
void show_inherited_options(CLI::App& app);

struct CommonUse {
  std::string purpose, command;
};
// Sets the program's own examples. Call it after adding the subcommands, which would otherwise inherit them.
void set_common_uses(CLI::App& app, const std::vector<CommonUse>& uses);
// Lists the space-separated options under `title` in --help. Leave the commonly used ones out: they come first.
void group_options(CLI::App& app, const std::string& title, const std::string& names);
// Lists the space-separated subcommands under `title` in --help.
void group_subcommands(CLI::App& app, const std::string& title, const std::string& names);

// Adds a flag that, like --help, prints something in the requested output format and ends the program.
void add_listing_flag(CLI::App& app, const std::string& name, const std::string& help,
                      const std::function<void(Format)>& list);

// Prints "WORD<tab>DESCRIPTION" for each completion of the last of `words`, the arguments up to the cursor. Prints
// nothing where any text is valid. The scripts in etc/completion run this as `PROGRAM __complete WORDS...`.
void print_completions(const CLI::App& app, std::vector<std::string> words);

}  // namespace cantle::daemon
