#include "lib/common/daemon/config.h"

#include <algorithm>
#include <array>
#include <cstdlib>

#include "lib/common/base/printable.h"
#include "lib/common/daemon/arguments.h"
#include "lib/common/daemon/cli/deferred.h"
#include "lib/common/daemon/text_input.h"

namespace cantle::daemon {
namespace {

constexpr auto kPrograms = std::to_array<std::string_view>({"mdserver", "partd", "replpush", "splitter", "routegen",
                                                            "zkctl", "partc", "cantle-local", "httpgate", "respgate"});
// May stand at the top of the file although not every program has them.
constexpr auto kSharedKeys = std::to_array<std::string_view>(
    {"coord", "cluster", "log-level", "output", "json", "token-file", "id", "data-dir", "listen", "socket", "advertise",
     "drain-seconds", "tcp-only", "endpoints", "slow-request-ms", "roles-file", "audit-log", "coord-auth-file"});

bool set_in_environment(const std::string& variable) {
  const char* value = std::getenv(variable.c_str());
  return value != nullptr && *value != '\0';
}

bool on_command_line(const CLI::Option& option, const std::vector<std::string>& arguments) {
  for (const auto& argument : arguments) {
    if (argument == "--") return false;
    for (const auto& name : option.get_lnames())
      if (argument == "--" + name || argument.rfind("--" + name + "=", 0) == 0) return true;
    for (const auto& name : option.get_snames())
      if (argument.rfind("-" + name, 0) == 0) return true;
  }
  return false;
}

std::string value_of(const CLI::Option& option) {
  if (option.count() == 0) return option.get_default_str() == "[]" ? "" : option.get_default_str();
  std::string text;
  for (const auto& result : option.results()) text += (text.empty() ? "" : ",") + result;
  return text;
}

std::vector<ConfigLine> read_settings(std::istream& input) {
  TextInput file([&]() -> base::Result<std::string> {
    std::string bytes(4096, '\0');
    bytes.resize(input.read(bytes.data(), static_cast<std::streamsize>(bytes.size())).gcount());
    if (input.bad()) return base::fail(base::errno_error("cannot read", errno));
    return bytes;
  });
  const auto text = file.read_all(kConfigBytesMax);
  if (!text) throw CLI::ConfigError(text.error().text);
  auto settings = parse_config(*text);
  if (!settings) throw CLI::ConfigError(settings.error().text);
  return std::move(*settings);
}

bool has_subcommand(CLI::App& app, const std::string& name) {
  for (auto* sub : cli::add_remaining_subcommands(app)) add_value_filters(*sub);
  return !app.get_subcommands([&](const CLI::App* sub) { return sub->get_name() == name; }).empty();
}

[[noreturn]] void refuse_setting(const ConfigLine& setting, const std::string& why) {
  throw CLI::ConfigError("line " + std::to_string(setting.line) + ": " + why);
}

// Adds a setting to those of its scope. Only a list may be given in several parts.
void add_setting(std::map<const CLI::Option*, ConfigLine>& scope, const CLI::Option& option, ConfigLine setting) {
  const bool list = option.get_items_expected_max() > 1;
  if (setting.bare && option.get_expected_min() == 0) setting.values.emplace_back("true");
  if (setting.values.empty() && (setting.bare || !list))
    refuse_setting(setting, setting.name + " has no value; expected name = value");
  if (setting.values.size() > 1 && !list)
    refuse_setting(setting, setting.name + " takes one value; put it in quotes if it contains spaces or commas");
  const auto [at, added] = scope.emplace(&option, setting);
  auto& earlier = at->second;
  if (added || earlier.values == setting.values) return;
  if (!list) refuse_setting(setting, setting.name + " is already set on line " + std::to_string(earlier.line));
  earlier.values.insert(earlier.values.end(), setting.values.begin(), setting.values.end());
}

}  // namespace

std::string variable_of(std::string_view option) {
  std::string name = "CANTLE_";
  for (const char c : option) name += c == '-' ? '_' : static_cast<char>(c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c);
  return name;
}

std::vector<CLI::ConfigItem> ConfigFile::from_config(std::istream& input) const {
  std::map<const CLI::Option*, ConfigLine> own, of_partd, shared;
  for (auto& setting : read_settings(input)) {
    const std::string section = setting.sections.empty() ? "" : setting.sections.front();
    // These run next to a server, which already uses the host's address.
    if (section.empty() && setting.name == "listen" && (program_ == "replpush" || program_.ends_with("gate"))) continue;
    if (program_ == "replpush" && section == "partd" && setting.name == "index-dir") {
      setting.sections.clear();
      if (const auto* option = option_of(setting)) add_setting(of_partd, *option, setting);
      continue;
    }
    if (section == program_)
      setting.sections.erase(setting.sections.begin());
    else if (std::ranges::count(kPrograms, section) != 0)
      continue;
    // A subprogram does not know the program's other subcommands, so it cannot check their sections.
    if (!setting.sections.empty() && cli::is_subprogram(app_) && !has_subcommand(app_, setting.sections.front()))
      continue;
    if (const auto* option = option_of(setting)) add_setting(section == program_ ? own : shared, *option, setting);
  }
  own.merge(of_partd);
  own.merge(shared);  // the program's section overrides the top of the file
  std::vector<CLI::ConfigItem> result;
  for (const auto& [option, setting] : own) {
    if (!option->get_envname().empty() && set_in_environment(option->get_envname())) continue;
    if (setting.sections.empty()) lines_[setting.name] = setting.line;
    result.push_back({setting.sections, setting.name, setting.values});
  }
  return result;
}

// Null for a shared setting that this program does not have. Throws for an unknown one.
const CLI::Option* ConfigFile::option_of(const ConfigLine& setting) const {
  if (!setting.sections.empty())
    for (auto* sub : cli::add_remaining_subcommands(app_)) add_value_filters(*sub);
  const CLI::App* app = &app_;
  for (const auto& section : setting.sections) {
    const auto named = app->get_subcommands([&](const CLI::App* sub) { return sub->get_name() == section; });
    if (named.empty()) refuse_setting(setting, "unknown section " + base::excerpt(section));
    app = named.front();
  }
  const auto* option = app->get_option_no_throw("--" + setting.name);
  if (option != nullptr && option->get_configurable()) return option;
  if (setting.sections.empty() && std::ranges::count(kSharedKeys, setting.name) != 0) return nullptr;
  // zkctl setup of 0.8.0 and 0.9.0 stored these in sites.
  if (setting.name == "scale-out" && setting.values == std::vector<std::string>{"true"}) return nullptr;
  if (setting.name == "profile" && setting.values == std::vector<std::string>{"1"}) return nullptr;
  refuse_setting(setting, "unknown setting " + base::printable(setting.name) + "; see cantle.conf(5)");
}

Source source_of(const CLI::Option& option, const std::vector<std::string>& arguments) {
  if (on_command_line(option, arguments)) return Source::command_line;
  return set_in_environment(option.get_envname()) ? Source::environment : Source::file_or_default;
}

void print_config(const CLI::App& app, const ConfigFile& file, const std::vector<std::string>& arguments,
                  Format format) {
  const auto* config = app.get_config_ptr();
  const auto path = config != nullptr ? value_of(*config) : "";
  Printer out(format, {"setting", "value", "from"});
  for (const auto* option : app.get_options()) {
    const auto& names = option->get_lnames();
    if (names.empty() || !option->get_configurable()) continue;
    const auto& name = names.front();
    std::string from = "default";
    if (on_command_line(*option, arguments))
      from = "command line";
    else if (!option->get_envname().empty() && set_in_environment(option->get_envname()))
      from = "environment " + option->get_envname();
    else if (file.taken().contains(name))
      from = "file " + path;
    out.row({name, value_of(*option), from});
  }
}

}  // namespace cantle::daemon
