// Help output and shell completion, derived from a program's CLI11 definitions.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "lib/daemon/app.h"

namespace cantle::daemon {

// Installs the layout of --help, in which a subcommand also lists the options that it inherits.
void show_inherited_options(CLI::App& app);
// Lists the space-separated subcommands under `title` in --help.
void group_subcommands(CLI::App& app, const std::string& title, const std::string& names);

// Adds a flag that, like --help, prints something in the requested output format and ends the program.
void add_listing_flag(CLI::App& app, const std::string& name, const std::string& help,
                      const std::function<void(Format)>& list);

// Prints "WORD<tab>DESCRIPTION" for each completion of the last of `words`, the arguments up to the cursor. Prints
// nothing where any text is valid. The scripts in etc/completion run this as `PROGRAM __complete WORDS...`.
void print_completions(const CLI::App& app, std::vector<std::string> words);

}  // namespace cantle::daemon
