// The layout of --help, which help.h describes.
#include <sys/ioctl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <memory>
#include <sstream>

#include "lib/common/daemon/help.h"

namespace cantle::daemon {
namespace {

using Options = std::vector<const CLI::Option*>;

constexpr std::string_view kExampleMark = "example: ";
constexpr const char* kCommonTitle = "Options";  // CLI11's default group
constexpr size_t kBorrowedExamplesMax = 4, kWrapWidthMin = 60, kUnlimitedWidth = 100000;
// Two screens.
constexpr ptrdiff_t kHelpLinesMax = 48;
constexpr size_t kHelpColumnsMax = 100;
// These come last, after a command's own headings.
constexpr auto kSharedTitles = std::to_array<std::string_view>(
    {"Connection options", "Security options", "TLS options", "Monitoring options", "Output options"});

// The text between `open` and `close` in a type name such as "UINT:INT in [1 - 9]" or "TEXT:{table,json}".
std::string type_detail(const CLI::Option& option, char open, char close) {
  const auto type = option.get_type_name();
  const auto begin = type.find(open);
  return begin == std::string::npos ? "" : type.substr(begin + 1, type.find(close, begin) - begin - 1);
}

std::string value_placeholder(const CLI::Option& option) {
  auto type = option.get_type_name();
  type = type.substr(0, type.find(':'));
  if (type == "UINT" || type == "INT" || type == "FLOAT") return "N";
  if (!type.empty() && type != "TEXT" && type != "ENUM") return type;
  static constexpr std::pair<const char*, const char*> kByLastWords[] = {
      {"file", "FILE"},      {"config", "FILE"},       {"ca", "FILE"},
      {"cert", "FILE"},      {"key", "FILE"},          {"log", "FILE"},
      {"dir", "DIR"},        {"socket", "PATH"},       {"partd", "PATH"},
      {"pusher", "PATH"},    {"coord", "URL"},         {"gateway", "URL"},
      {"listen", "ADDRESS"}, {"advertise", "ADDRESS"}, {"endpoints", "ADDRESS"},
      {"delay", "DURATION"}, {"timeout", "DURATION"},  {"duration", "DURATION"},
      {"ttl", "DURATION"},   {"interval", "DURATION"}, {"level", "LEVEL"},
      {"format", "FORMAT"},  {"output", "FORMAT"},     {"field", "FIELD"},
      {"fields", "FIELD"},   {"cluster", "NAME"},      {"table", "NAME"},
      {"id", "ID"},          {"server", "ID"},         {"servers", "ID"},
      {"mib", "N"}};
  for (const auto& [words, placeholder] : kByLastWords)
    if (option.get_name().ends_with(std::string("-") + words)) return placeholder;
  return "VALUE";
}

// Breaks lines at spaces so that they have at most `width` characters, unless a word is longer.
std::string wrap_words(std::string text, size_t width) {
  size_t line = 0, space = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '\n') line = i + 1;
    if (text[i] == ' ') space = i;
    if (i >= line + width && space > line) {
      text[space] = '\n';
      line = space + 1;
    }
  }
  return text;
}

std::string indented(const std::string& lines) {
  return "  " + CLI::detail::find_and_replace(lines, "\n", "\n  ") + "\n";
}

struct Footer {
  std::vector<std::string> examples;
  std::string notes;
};

Footer read_footer(const CLI::App& app) {
  Footer footer;
  std::istringstream lines(app.get_footer());
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with(kExampleMark))
      footer.examples.push_back(line.substr(kExampleMark.size()));
    else if (!line.empty())
      footer.notes += line + "\n";
  }
  if (!footer.examples.empty()) return footer;
  for (const auto* sub : app.get_subcommands(nullptr))
    if (const auto own = read_footer(*sub).examples; !own.empty() && footer.examples.size() < kBorrowedExamplesMax)
      footer.examples.push_back(own.front());
  return footer;
}

Options visible_options(const CLI::App& app) {
  return app.get_options([&](const CLI::Option* option) {
    return option->nonpositional() && !option->get_group().empty() &&
           (option != app.get_help_ptr() || app.get_parent() == nullptr);
  });
}

Options inherited_options(const CLI::App& app) {
  Options inherited;
  for (const auto* parent = app.get_parent(); parent != nullptr; parent = parent->get_parent())
    for (const auto* option : visible_options(*parent))
      if (option == parent->get_help_ptr() || app.get_option_no_throw(option->get_name()) == nullptr)
        inherited.push_back(option);
  return inherited;
}

// The heading under which `app` describes an inherited option; empty if it only names the option.
std::string inherited_title(const CLI::App& app, const CLI::Option& option, const std::string& examples) {
  if (app.get_name() == "run" && app.get_parent()->get_parent() == nullptr) return option.get_group();
  const bool in_example = (examples + " ").find(" " + option.get_name() + " ") != std::string::npos;
  return in_example || option.get_group() == "Options of " + app.get_name() ? kCommonTitle : "";
}

template <class T>
using Groups = std::vector<std::pair<std::string, std::vector<T>>>;  // by title

template <class T>
void add_to(Groups<T>& groups, const std::string& title, T member) {
  auto group = std::ranges::find(groups, title, &Groups<T>::value_type::first);
  if (group == groups.end()) group = groups.insert(group, {title, {}});
  group->second.push_back(member);
}

template <class T>
void move_to_end(Groups<T>& groups, std::string_view title) {
  std::stable_partition(groups.begin(), groups.end(), [&](const auto& group) { return group.first != title; });
}

template <class T>
std::string names_of(const std::vector<T>& members) {
  const auto name = [](T member) { return member->get_name(); };
  return CLI::detail::join(members, name, " ");
}

// What a command's help lists, with the most commonly used first.
struct Contents {
  Footer footer;
  Groups<const CLI::App*> subcommands;
  Groups<const CLI::Option*> options{{kCommonTitle, {}}};
  Options global;
  // These are only named, to save space.
  size_t named_subcommand_groups = 0;
  Options named_options;
};

Contents contents_of(const CLI::App& app) {
  Contents contents;
  contents.footer = read_footer(app);
  auto& options = contents.options;
  for (const auto* sub : app.get_subcommands(nullptr)) {
    if (sub->get_name().empty())
      options.insert(options.begin(), {sub->get_description(), visible_options(*sub)});
    else if (!sub->get_group().empty())
      add_to(contents.subcommands, sub->get_group() == "Subcommands" ? "Other" : sub->get_group(), sub);
  }
  for (const auto* option : visible_options(app)) add_to(options, option->get_group(), option);
  for (const auto* option : inherited_options(app)) {
    const auto title = inherited_title(app, *option, CLI::detail::join(contents.footer.examples, " "));
    title.empty() ? contents.global.push_back(option) : add_to(options, title, option);
  }
  std::erase_if(options, [](const auto& group) { return group.second.empty(); });
  for (const auto title : kSharedTitles) move_to_end(options, title);
  move_to_end(contents.subcommands, "Other");
  return contents;
}

// Removes the least needed descriptions. Returns false if there are none left to remove.
bool shorten_help(Contents& contents) {
  auto& groups = contents.options;
  const bool common = groups.empty() || groups.back().first == kCommonTitle;
  if (common && contents.named_subcommand_groups + 1 < contents.subcommands.size()) {
    ++contents.named_subcommand_groups;
    return true;
  }
  if (groups.empty()) return false;
  auto& last = groups.back().second;
  const auto first_removed = common ? last.end() - 1 : last.begin();
  contents.named_options.insert(contents.named_options.begin(), first_removed, last.end());
  last.erase(first_removed, last.end());
  if (last.empty()) groups.pop_back();
  return true;
}

size_t line_width(bool complete) {
  winsize terminal{};
  const bool known = ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &terminal) == 0 && terminal.ws_col >= kWrapWidthMin;
  // In a pipe, --help-all keeps each description on one line, so that grep finds all of it.
  const size_t available = known ? terminal.ws_col : kUnlimitedWidth;
  return complete ? available : std::min(available, kHelpColumnsMax);
}

// The text of one command's --help, or with `complete` of its --help-all.
class HelpPage final : public CLI::Formatter {
 public:
  explicit HelpPage(bool complete) : complete_(complete), width_(line_width(complete)) {}

  std::string text(const CLI::App& app, const std::string& name) const {
    auto contents = contents_of(app);
    auto page = lay_out(app, name, contents);
    while (!complete_ && std::ranges::count(page, '\n') > kHelpLinesMax && shorten_help(contents))
      page = lay_out(app, name, contents);
    return page;
  }

  std::string make_subcommand(const CLI::App* sub) const override {
    std::ostringstream line;
    CLI::detail::format_help(line, sub->get_name(), fit_column(sub->get_description()), column_width_);
    return line.str();
  }

  std::string make_option_opts(const CLI::Option* option) const override {
    if (option->get_items_expected_max() == 0) return "";
    return (option->nonpositional() ? " " + value_placeholder(*option) : "") +
           (option->get_expected_max() > 1 ? "..." : "");
  }

  std::string make_option_desc(const CLI::Option* option) const override {
    std::string notes;
    const auto note = [&](const char* label, const std::string& value) {
      if (!value.empty()) notes += (notes.empty() ? "" : "; ") + (label + value);
    };
    note("", CLI::detail::find_and_replace(type_detail(*option, '{', '}'), ",", ", "));
    note("", CLI::detail::find_and_replace(type_detail(*option, '[', ']'), " - ", " to "));
    if (option->get_items_expected_max() != 0 && option->get_default_str() != "[]")
      note("default: ", option->get_default_str());
    if (option->get_required() && option->nonpositional()) note("", "required");
    note("needs ", names(option->get_needs()));
    note("not with ", names(option->get_excludes()));
    if (complete_) note("$", option->get_envname());
    return fit_column(option->get_description() + (notes.empty() ? "" : " [" + notes + "]"));
  }

 private:
  std::string lay_out(const CLI::App& app, const std::string& name, const Contents& contents) const {
    std::string page = wrap_words(make_description(&app), width_) + make_usage(&app, name);
    if (!contents.footer.examples.empty())
      page += (app.get_parent() == nullptr ? "\nCommon uses:\n" : "\nFor example:\n") +
              indented(CLI::detail::join(contents.footer.examples, "\n"));
    page += list_subcommands(contents) + make_positionals(&app);
    for (const auto& [title, options] : contents.options) page += make_group(title, false, options);
    page += list_names("More options", name, contents.named_options);
    if (!contents.footer.notes.empty()) page += "\n" + wrap_words(contents.footer.notes, width_);
    return page + list_names("Global options", name.substr(0, name.find(' ')), contents.global);
  }

  std::string list_subcommands(const Contents& contents) const {
    const auto& groups = contents.subcommands;
    std::string list = groups.empty() ? "" : "\nSubcommands:\n";
    for (size_t i = 0; i < groups.size(); ++i) {
      const auto& [title, subcommands] = groups[i];
      if (i + contents.named_subcommand_groups >= groups.size()) {
        list += " " + title + ": " + names_of(subcommands) + "\n";
        continue;
      }
      if (groups.size() > 1) list += " " + title + ":\n";
      for (const auto* sub : subcommands) list += make_subcommand(sub);
    }
    return list;
  }

  std::string list_names(const std::string& title, const std::string& command, const Options& options) const {
    if (options.empty()) return "";
    return "\n" + title + ", described in " + command + " --help-all:\n" +
           indented(wrap_words(names_of(options), std::min(width_, kHelpColumnsMax) - 2));
  }

  std::string fit_column(const std::string& description) const {
    return wrap_words(description, width_ - column_width_);
  }

  static std::string names(const std::set<CLI::Option*>& options) {
    std::set<std::string> sorted;
    for (const auto* option : options) sorted.insert(option->get_name());
    return CLI::detail::join(sorted, ", ");
  }

  bool complete_;
  size_t width_;
};

class HelpFormatter final : public CLI::FormatterBase {
 public:
  std::string make_help(const CLI::App* app, std::string name, CLI::AppFormatMode mode) const override {
    return HelpPage(mode == CLI::AppFormatMode::All).text(*app, name);
  }
};

}  // namespace

void show_inherited_options(CLI::App& app) {
  app.formatter(std::make_shared<HelpFormatter>());
  for (auto* sub : app.get_subcommands(nullptr)) show_inherited_options(*sub);
}

void set_common_uses(CLI::App& app, const std::vector<CommonUse>& uses) {
  std::ostringstream footer;
  for (const auto& use : uses)
    footer << kExampleMark << "# " << use.purpose << "\n" << kExampleMark << use.command << "\n";
  app.footer(footer.str());
}

void group_options(CLI::App& app, const std::string& title, const std::string& names) {
  std::istringstream words(names);
  for (std::string name; words >> name;) app.get_option(name)->group(title);
}

void group_subcommands(CLI::App& app, const std::string& title, const std::string& names) {
  std::istringstream words(names);
  for (std::string name; words >> name;) app.get_subcommand(name)->group(title);
}

}  // namespace cantle::daemon
