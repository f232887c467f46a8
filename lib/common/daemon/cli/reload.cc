#include "lib/common/daemon/cli/reload.h"

#include <unistd.h>

#include <cerrno>

#include "lib/common/base/log.h"
#include "lib/common/daemon/arguments.h"
#include "lib/common/daemon/config.h"

namespace cantle::daemon {

Reloader::Reloader(CLI::App& app, std::string path, const std::vector<std::string>& arguments)
    : app_(app), path_(std::move(path)) {
  for (const auto* option : app.get_options())
    if (option->get_configurable() && !option->get_lnames().empty() &&
        source_of(*option, arguments) == Source::file_or_default)
      at_start_[option->get_lnames().front()] = option->results();
}

// Throws CLI::Error if the file cannot be read.
base::Result<Reloader::Settings> Reloader::read_file() const {
  Settings settings;
  if (path_ == kDefaultConfig && ::access(kDefaultConfig, F_OK) != 0 && errno == ENOENT) return settings;
  for (const auto& item : ConfigFile(app_, app_.get_name()).from_file(path_))
    if (item.parents.empty()) settings.emplace(item.name, item.inputs);
  return settings;
}

base::Status Reloader::reload(const std::set<std::string>& reloadable) {
  try {
    TRY_ASSIGN(auto settings, read_file());
    for (const auto& [name, before] : at_start_) {
      auto* option = app_.get_option("--" + name);
      const auto text = [&](const std::vector<std::string>& values) {
        return values.empty() ? option->get_default_str() : CLI::detail::join(values);
      };
      if (reloadable.contains(name)) {
        option->clear();
        option->add_result(text(settings[name]))->run_callback();
      } else if (in_own_unit(*option, text(settings[name])) != text(before)) {
        base::log(base::Level::warn, "restart-required", {{"setting", name}});
      }
    }
  } catch (const CLI::Error& error) {
    return base::fail(base::Code::identity, "configuration " + path_ + ": " + error.what());
  }
  return base::ok();
}

}  // namespace cantle::daemon
