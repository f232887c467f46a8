#include "lib/daemon/help.h"

#include <CLI/CLI.hpp>
#include <map>
#include <memory>

namespace cantle::daemon {
namespace {

using Completions = std::map<std::string, std::string>;  // word to description

bool is_visible_flag(const CLI::Option* option) { return option->nonpositional() && !option->get_group().empty(); }

class SubcommandFormatter final : public CLI::Formatter {
 public:
  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode mode) const override {
    std::vector<const CLI::Option*> inherited;
    for (const auto* parent = app->get_parent(); parent != nullptr; parent = parent->get_parent())
      for (const auto* option : parent->get_options(is_visible_flag))
        if (app->get_option_no_throw(option->get_name()) == nullptr) inherited.push_back(option);
    return CLI::Formatter::make_subcommands(app, mode) + make_group("Global options", false, inherited);
  }
};

// Returns the option called `word` if it takes a value, or null.
const CLI::Option* option_with_value(const CLI::App* command, const std::string& word) {
  for (; command != nullptr && word.starts_with('-'); command = command->get_parent())
    if (const auto* option = command->get_option_no_throw(word))
      return option->get_items_expected_max() > 0 ? option : nullptr;
  return nullptr;
}

// CLI11 exposes the choices of an IsMember check only in the type name, as in "TEXT:{table,json}".
Completions value_completions(const CLI::Option& option) {
  const auto type = option.get_type_name();
  const auto open = type.find('{');
  Completions values;
  if (open == std::string::npos) return values;
  for (const auto& value : CLI::detail::split(type.substr(open + 1, type.find('}', open) - open - 1), ','))
    values.emplace(value, "");
  return values;
}

Completions flag_completions(const CLI::App* command) {
  Completions flags;
  for (; command != nullptr; command = command->get_parent())
    for (const auto* option : command->get_options(is_visible_flag))
      for (const auto& name : option->get_lnames()) flags.emplace("--" + name, option->get_description());
  return flags;
}

Completions subcommand_completions(const CLI::App& command) {
  Completions names;
  for (const auto* sub : command.get_subcommands(nullptr))
    if (!sub->get_group().empty()) names.emplace(sub->get_name(), sub->get_description());
  return names;
}

}  // namespace

void show_inherited_options(CLI::App& app) {
  for (auto* sub : app.get_subcommands(nullptr)) {
    sub->formatter(std::make_shared<SubcommandFormatter>());
    show_inherited_options(*sub);
  }
}

void print_completions(const CLI::App& app, std::vector<std::string> words) {
  if (words.empty()) return;
  const auto partial = words.back();
  words.pop_back();
  const CLI::App* command = &app;
  const CLI::Option* needs_value = nullptr;
  for (const auto& word : words) {
    if (std::exchange(needs_value, nullptr) != nullptr) continue;
    if (word == "--") return;
    needs_value = option_with_value(command, word);
    for (const auto* sub : command->get_subcommands(nullptr))
      if (sub->check_name(word)) command = sub;
  }
  const auto candidates = needs_value != nullptr     ? value_completions(*needs_value)
                          : partial.starts_with('-') ? flag_completions(command)
                                                     : subcommand_completions(*command);
  for (const auto& [word, description] : candidates)
    if (word.starts_with(partial)) print_line(word + "\t" + description.substr(0, description.find('\n')));
}

}  // namespace cantle::daemon
