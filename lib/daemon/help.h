// Help output and shell completion, derived from a program's CLI11 definitions. Internal to lib/daemon.
#pragma once

#include <string>
#include <vector>

#include "lib/daemon/app.h"

namespace cantle::daemon {

// Makes the --help of every subcommand also list the options that it inherits from the program.
void show_inherited_options(CLI::App& app);

// Prints "WORD<tab>DESCRIPTION" for each completion of the last of `words`, the arguments up to the cursor. Prints
// nothing where any text is valid. The scripts in etc/completion run this as `PROGRAM __complete WORDS...`.
void print_completions(const CLI::App& app, std::vector<std::string> words);

}  // namespace cantle::daemon
