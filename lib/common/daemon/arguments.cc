#include "lib/common/daemon/arguments.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cctype>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <filesystem>
#include <span>
#include <sstream>

#include "lib/common/base/printable.h"
#include "lib/common/daemon/cli/app.h"
#include "lib/common/daemon/duration.h"

namespace cantle::daemon {
namespace {

// Prefixed to a value so that CLI11 sees no syntax in it. Every option removes it before converting the value.
constexpr char kDataMark = '\x01';
constexpr const char* kDashHint = "; put -- before arguments that start with a dash";

// Rewrites an integer in plain decimal and returns an error text, if any. Text with a unit is left to the option.
template <class Integer>
std::string normalize_integer(std::string& text) {
  const bool hex = text.starts_with("0x") || text.starts_with("0X");
  const size_t skip = hex ? 2 : std::min(text.find_first_not_of(" \t+"), text.size());
  const char *begin = text.data() + skip, *end = text.data() + text.size();
  Integer value = 0;
  const auto parsed = std::from_chars(begin, end, value, hex ? 16 : 10);
  if (parsed.ec == std::errc::result_out_of_range || (std::is_unsigned_v<Integer> && *begin == '-'))
    return base::excerpt(text) + " is out of range";
  // CLI11 2.4 would accept digit separators, and read 0_10 as octal.
  if (parsed.ec != std::errc() || text.find_first_of("_'") != std::string::npos)
    return base::excerpt(text) + " is not an integer";
  if (parsed.ptr == end) text = std::to_string(value);
  return "";
}

// The unit of an option such as --session-ms; zero for other options.
base::Duration unit_of(const CLI::Option& option) {
  const auto name = option.get_name();
  if (name.ends_with("-ms")) return std::chrono::milliseconds(1);
  if (name.ends_with("-seconds")) return std::chrono::seconds(1);
  return name.ends_with("-hours") ? std::chrono::hours(1) : base::Duration::zero();
}

// Rewrites a duration with units as a count of `unit`, and returns an error text, if any.
std::string normalize_duration(std::string& text, base::Duration unit) {
  if (text.starts_with("0x") || text.starts_with("0X") || text.find_first_of("smhd") == std::string::npos) return "";
  const auto time = parse_duration(text);
  if (!time) return time.error().text;
  if (*time % unit != base::Duration::zero())
    return base::excerpt(text) + " is not a whole number of " +
           (unit == std::chrono::hours(1)     ? "hours"
            : unit == std::chrono::seconds(1) ? "seconds"
                                              : "milliseconds");
  text = std::to_string(*time / unit);
  return "";
}

// Returns an error text if an option such as --cache-mib is given a size with a unit.
std::string refuse_size_unit(const std::string& name, const std::string& text) {
  const size_t unit = text.find_first_not_of("0123456789. ");
  if (unit == 0 || unit == std::string::npos || text.find_first_of("kKmMgGtTbB") != unit) return "";
  const auto refusal = base::excerpt(text) + " has a unit; give a plain number of ";
  if (name.ends_with("-mib")) return refusal + "MiB, such as 4096 for 4 GiB";
  return name.ends_with("-kib") ? refusal + "KiB, such as 4096 for 4 MiB" : "";
}

const CLI::Option* option_in_scope(const CLI::App* app, const std::string& name) {
  for (; app != nullptr; app = app->get_parent())
    if (const auto* option = app->get_option_no_throw(name)) return option;
  return nullptr;
}

// An option with a delimiter is a list by definition and keeps CLI11's list syntax.
std::string mark_value(const CLI::Option& option, const std::string& value) {
  return option.get_delimiter() == '\0' ? kDataMark + value : value;
}

bool is_help_word(const std::string& word) {
  return word == "--help" || word == "--help-all" || word == "-h" || word == "--version" || word == "-V";
}

bool is_option_word(const std::string& word) {
  std::string name, value;
  return CLI::detail::split_long(word, name, value) ||
         (CLI::detail::split_short(word, name, value) && std::isdigit(static_cast<unsigned char>(word[1])) == 0);
}

// Finds the option that a word such as "--name=value" or "-rf" ends with, and where its attached value starts.
std::pair<const CLI::Option*, size_t> split_option(const CLI::App* app, const std::string& word) {
  constexpr auto kNone = std::string::npos;
  if (word.starts_with("--")) {
    const size_t equals = word.find('=');
    return {option_in_scope(app, word.substr(0, equals)), equals == kNone ? kNone : equals + 1};
  }
  for (size_t i = 1;; ++i) {
    const auto* option = option_in_scope(app, {'-', word[i]});
    if (option == nullptr || (word.size() > 2 && (word[i] == 'h' || word[i] == 'V'))) return {nullptr, kNone};
    if (i + 1 == word.size()) return {option, kNone};
    if (option->get_items_expected_max() > 0) return {option, i + 1};
  }
}

// Whether execvp() would find a program of this name.
bool names_program(const std::string& word) {
  const auto executable = [](const std::filesystem::path& file) {
    std::error_code missing;
    return std::filesystem::is_regular_file(file, missing) && ::access(file.c_str(), X_OK) == 0;
  };
  if (word.contains('/')) return executable(word);
  const char* path = std::getenv("PATH");
  std::istringstream directories(std::string(path != nullptr ? path : "/bin:/usr/bin") + ":");
  for (std::string directory; std::getline(directories, directory, ':');)
    if (executable(std::filesystem::path(directory) / word)) return true;
  return false;
}

// Whether the words after "--" start with `missing` operands and not with the command.
bool starts_with_operands(std::span<const std::string> words, size_t missing) {
  return words.size() > missing && !names_program(words.front());
}

// Refuses arguments of `app` that leave any doubt about where its command starts or whose flags follow.
void check_command_start(const CLI::App& app, std::span<const std::string> words) {
  const auto operands = app.get_options([](const CLI::Option* option) { return option->get_positional(); });
  if (operands.empty() || operands.back()->get_name() != "command") return;
  const auto refuse = [&](const std::string& problem) {
    auto text = problem + "; expected " + app.get_name();
    for (const auto* operand : operands)
      text += (operand == operands.back() ? " [flags] -- " : " ") + operand->get_name();
    throw CLI::ParseError(text, CLI::ExitCodes::ExtrasError);
  };
  const size_t own = operands.size() - 1;
  std::vector<std::string> given;
  for (size_t i = 0; i < words.size(); ++i) {
    const auto& word = words[i];
    if (word == "--") {
      // Before all operands, or before a word that cannot name a program, "--" only ends the options.
      if (given.empty() || (i + 1 < words.size() && words[i + 1].starts_with('-'))) return;
      if (given.size() < own && !starts_with_operands(words.subspan(i + 1), own - given.size()))
        refuse("the " + operands[given.size()]->get_name() + " is missing before --");
      if (given.size() > own) refuse("unexpected " + base::excerpt(given[own]) + " before --");
      return;
    }
    if (!is_option_word(word)) {
      given.push_back(word);
      continue;
    }
    if (given.size() > own) refuse(base::excerpt(word) + " follows " + base::excerpt(given[own]) + " without --");
    const auto [option, value_at] = split_option(&app, word);
    if (option == nullptr || is_help_word(word)) return;
    if (option->get_items_expected_min() > 0 && value_at == std::string::npos && ++i < words.size() && words[i] == "--")
      refuse(word + " has no value");
  }
}

std::vector<std::string> mark_data(const CLI::App* app, const std::vector<std::string>& arguments) {
  std::vector<std::string> marked;
  bool only_data = false, in_list = false, help_verb = false;
  size_t help_at = 0;  // right after the subcommand, where no option can take it as a value
  const bool help = std::ranges::count(arguments, "--help") + std::ranges::count(arguments, "--help-all") > 0;
  for (size_t i = 0; i < arguments.size(); ++i) {
    const auto& word = arguments[i];
    const auto subcommands = app->get_subcommands([](const CLI::App* s) { return !s->get_name().empty(); });
    if (!only_data && word == "--") {
      only_data = subcommands.empty();
      if (in_list || !only_data) marked.push_back(word);  // it also ends the values of a list option
    } else if (word == "help" && !subcommands.empty()) {
      help_verb = true;
      help_at = marked.size();
    } else if (only_data || !is_option_word(word)) {
      const auto named = std::ranges::find_if(subcommands, [&](const CLI::App* s) { return s->check_name(word); });
      if (named != subcommands.end()) {
        app = *named;
        in_list = false;
        if (help_verb) help_at = marked.size() + 1;
        check_command_start(*app, std::span(arguments).subspan(i + 1));
      } else if (help_verb && !subcommands.empty()) {
        throw CLI::ParseError("unknown subcommand " + base::excerpt(word), CLI::ExitCodes::ExtrasError);
      }
      marked.push_back(subcommands.empty() && (only_data || word != "-") ? kDataMark + word : word);
    } else if (const auto [option, value_at] = split_option(app, word); option != nullptr) {
      in_list = option->get_allow_extra_args();
      const bool takes_value = option->get_items_expected_min() > 0, attached = value_at != std::string::npos;
      marked.push_back(takes_value && attached ? word.substr(0, value_at) + mark_value(*option, word.substr(value_at))
                                               : word);
      if (takes_value && !attached && i + 1 < arguments.size()) marked.push_back(mark_value(*option, arguments[++i]));
    } else if (help || !subcommands.empty()) {
      marked.push_back(word);  // CLI11 prints the help or reports the wrong subcommand
    } else {
      throw CLI::ParseError("unknown option " + base::excerpt(word) + kDashHint, CLI::ExitCodes::ExtrasError);
    }
  }
  if (help_verb) marked.insert(marked.begin() + static_cast<ptrdiff_t>(help_at), "--help");
  return marked;
}

}  // namespace

bool asks_for_help(const CLI::App& app, const std::vector<std::string>& arguments) {
  try {
    const auto marked = mark_data(&app, arguments);
    return std::any_of(marked.begin(), marked.end(), is_help_word);
  } catch (const CLI::ParseError&) {
    return false;  // parse_arguments reports it
  }
}

std::string first_subcommand(const CLI::App& app, const std::vector<std::string>& arguments) {
  for (size_t i = 0; i < arguments.size(); ++i) {
    if (arguments[i] == "--") continue;
    if (!is_option_word(arguments[i])) return arguments[i];
    const auto [option, value_at] = split_option(&app, arguments[i]);
    if (option != nullptr && option->get_items_expected_min() > 0 && value_at == std::string::npos) ++i;
  }
  return "";
}

std::string in_own_unit(const CLI::Option& option, std::string value) {
  if (const auto unit = unit_of(option); unit != base::Duration::zero()) normalize_duration(value, unit);
  return value;
}

void add_value_filters(CLI::App& app) {
  for (auto* option : app.get_options()) {
    if (option->get_items_expected_max() == 0) continue;
    const auto type = option->get_type_name();
    const auto filter = [type = type.substr(0, type.find(':')), name = option->get_name(), unit = unit_of(*option),
                         accepts_stdin = type.ends_with(":stdin")](std::string& value) -> std::string {
      if (accepts_stdin && value == "-") value = cli::kStdinArgument;  // after "--" it has the mark
      if (value.starts_with(kDataMark)) value.erase(0, 1);
      if (unit != base::Duration::zero())
        if (auto error = normalize_duration(value, unit); !error.empty()) return error;
      if (auto error = refuse_size_unit(name, value); !error.empty()) return error;
      if (type == "INT") return normalize_integer<int64_t>(value);
      if (type == "UINT") return normalize_integer<uint64_t>(value);
      if (type == "FLOAT" && (value.empty() || std::isnan(std::strtod(value.c_str(), nullptr))))
        return base::excerpt(value) + " is not a number";
      return "";
    };
    option->transform(CLI::Validator(filter, ""));
  }
  for (auto* sub : app.get_subcommands([](CLI::App*) { return true; })) add_value_filters(*sub);
}

void parse_arguments(CLI::App& app, const std::vector<std::string>& arguments) {
  add_value_filters(app);
  auto marked = mark_data(&app, arguments);
  std::reverse(marked.begin(), marked.end());  // CLI11 consumes them from the back
  try {
    app.parse(marked);
  } catch (const CLI::ExtrasError& error) {
    std::string text = error.what();
    std::erase(text, kDataMark);
    throw CLI::ParseError(text, CLI::ExitCodes::ExtrasError);
  }
}

}  // namespace cantle::daemon
