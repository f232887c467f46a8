// Config: the configuration file and the environment behind the command line. Internal to lib/daemon; includes CLI11.
//
// CLI11 2.1 lets the file win over the environment. Here an item of the file is taken out when its variable is
// set, so that CLI11, which asks the environment next, finds the option empty.
#pragma once

#include <CLI/CLI.hpp>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/daemon/cli/option_source.h"
#include "lib/common/daemon/config_syntax.h"
#include "lib/common/daemon/output.h"

namespace cantle::daemon {

// "data-dir" → "CANTLE_DATA_DIR".
std::string variable_of(std::string_view option);

class ConfigFile final : public CLI::ConfigTOML {
 public:
  ConfigFile(CLI::App& app, std::string program) : app_(app), program_(std::move(program)) {}
  std::vector<CLI::ConfigItem> from_config(std::istream& input) const override;

  // Options that got their value from the file, with the line that set each.
  const std::map<std::string, uint64_t>& taken() const { return lines_; }

 private:
  const CLI::Option* option_of(const ConfigLine& setting) const;

  CLI::App& app_;
  std::string program_;
  mutable std::map<std::string, uint64_t> lines_;
};

// The verb `config`: every setting, its value, and whence it came.
void print_config(const CLI::App& app, const ConfigFile& file, const std::vector<std::string>& arguments,
                  Format format);

}  // namespace cantle::daemon
