#include "lib/common/daemon/help.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <filesystem>
#include <map>
#include <utility>

#include "lib/common/daemon/descriptor.h"

namespace cantle::daemon {
namespace {

using Completions = std::map<std::string, std::string>;  // word to description

constexpr unsigned kTableListSeconds = 2;

bool is_visible_flag(const CLI::Option* option) { return option->nonpositional() && !option->get_group().empty(); }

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

const CLI::Option* positional_at(const CLI::App& command, size_t index) {
  const auto all = command.get_options([](const CLI::Option* option) { return option->get_positional(); });
  if (index < all.size()) return all[index];
  return !all.empty() && all.back()->get_items_expected_max() > 1 ? all.back() : nullptr;
}

bool takes_table(const CLI::Option* option) {
  return option != nullptr && (option->get_single_name() == "table" || option->get_description() == "Table");
}

bool selects_cluster(const CLI::Option& option) {
  const auto& name = option.get_single_name();
  return name == "config" || name == "coord" || name == "cluster" || name == "endpoints" || name == "token-file" ||
         name.starts_with("tls-");
}

// Asks the partc next to this program, so that every way to reach a cluster works and the wait has a hard limit.
Completions table_completions(std::vector<std::string> arguments) {
  std::error_code error;
  const auto partc = std::filesystem::read_symlink("/proc/self/exe", error).replace_filename("partc").string();
  arguments.insert(arguments.begin(), {partc, "tables", "--json=false", "--output=name"});
  std::vector<char*> argv(arguments.size() + 1);
  std::ranges::transform(arguments, argv.begin(), [](std::string& argument) { return argument.data(); });
  int ends[2];
  if (error || ::pipe2(ends, O_CLOEXEC) != 0) return {};
  const pid_t child = ::fork();
  if (child == 0) {
    ::dup2(ends[1], STDOUT_FILENO);
    ::close(STDERR_FILENO);
    ::alarm(kTableListSeconds);
    ::execv(partc.c_str(), argv.data());
    ::_exit(kExitFailed);
  }
  ::close(ends[1]);
  const auto text = read_fully(ends[0], "the list of tables", SIZE_MAX).value_or("");
  ::close(ends[0]);
  int status = -1;
  if (child > 0) ::waitpid(child, &status, 0);
  Completions tables;
  if (status == 0 && !text.empty())
    for (const auto& name : CLI::detail::split(text, '\n')) tables.emplace(name, "");
  return tables;
}

// Parsing has not finished, so GlobalFlags::format is not set yet.
Format requested_format(const CLI::App& app) {
  if (*app["--json"] && app["--json"]->as<bool>()) return Format::json;
  return parse_format(app["--output"]->as<std::string>()).value_or(Format::table);
}

}  // namespace

void add_listing_flag(CLI::App& app, const std::string& name, const std::string& help,
                      const std::function<void(Format)>& list) {
  const auto list_and_exit = [&app, list] {
    list(requested_format(app));
    throw CLI::Success();
  };
  app.add_flag_callback(name, list_and_exit, help)->configurable(false);
}

void print_completions(const CLI::App& app, std::vector<std::string> words) {
  if (words.empty()) return;
  const auto partial = words.back();
  words.pop_back();
  const CLI::App* command = &app;
  const CLI::Option* needs_value = nullptr;
  std::vector<std::string> cluster_flags;
  size_t positionals = 0;
  for (const auto& word : words) {
    if (const auto* pending = std::exchange(needs_value, nullptr)) {
      if (selects_cluster(*pending)) cluster_flags.push_back(pending->get_name() + "=" + word);
      continue;
    }
    if (word == "--") return;
    needs_value = option_with_value(command, word);
    const auto* option = option_with_value(command, word.substr(0, word.find('=')));
    if (needs_value == nullptr && option != nullptr && selects_cluster(*option)) cluster_flags.push_back(word);
    if (!word.starts_with('-')) ++positionals;
    for (const auto* sub : command->get_subcommands(nullptr))
      if (sub->check_name(word)) command = sub, positionals = 0;
  }
  const auto* next = needs_value != nullptr ? needs_value : positional_at(*command, positionals);
  const auto candidates = needs_value == nullptr && partial.starts_with('-') ? flag_completions(command)
                          : takes_table(next) ? table_completions(std::move(cluster_flags))
                          : next != nullptr   ? value_completions(*next)
                                              : subcommand_completions(*command);
  for (const auto& [word, description] : candidates)
    if (word.starts_with(partial)) print_line(word + "\t" + description.substr(0, description.find('\n')));
}

}  // namespace cantle::daemon
