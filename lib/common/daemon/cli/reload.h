// Reloader: re-reads the configuration file of a running daemon. Internal to lib/common/daemon; see
// GlobalFlags::reload.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/common/daemon/app.h"

namespace cantle::daemon {

class Reloader {
 public:
  // `app` must be parsed and must outlive the reloader. `arguments` is the command line without the program name.
  Reloader(CLI::App& app, std::string path, const std::vector<std::string>& arguments);

  // Stores the file's value of each `reloadable` setting in the variable bound to its option, or the default if the
  // file no longer has it. Logs every other changed setting as needing a restart. Settings from the command line or
  // the environment are left alone. After an error the bound variables must not be applied.
  base::Status reload(const std::set<std::string>& reloadable);

 private:
  using Settings = std::map<std::string, std::vector<std::string>>;
  base::Result<Settings> read_file() const;

  CLI::App& app_;
  std::string path_;
  Settings at_start_;  // the settings that the file controls; no values: not in the file
};

}  // namespace cantle::daemon
