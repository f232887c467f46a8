// Tells whether an option was set on the command line, in the environment or neither.
#pragma once

#include <string>
#include <vector>

namespace CLI {
class Option;
}

namespace cantle::daemon {

// Where an option's value comes from, in ascending order of precedence.
enum class Source { file_or_default, environment, command_line };
Source source_of(const CLI::Option& option, const std::vector<std::string>& arguments);

}  // namespace cantle::daemon
