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
constexpr size_t kBorrowedExamplesMax = 4, kListWidth = 80, kWrapWidthMin = 60;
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
  static constexpr std::pair<const char*, const char*> kByLastWords[] = {{"file", "FILE"},
                                                                         {"config", "FILE"},
                                                                         {"ca", "FILE"},
                                                                         {"cert", "FILE"},
                                                                         {"key", "FILE"},
                                                                         {"log", "FILE"},
                                                                         {"dir", "DIR"},
                                                                         {"socket", "PATH"},
                                                                         {"partd", "PATH"},
                                                                         {"pusher", "PATH"},
                                                                         {"coord", "URL"},
                                                                         {"gateway", "URL"},
                                                                         {"listen", "ADDRESS"},
                                                                         {"advertise", "ADDRESS"},
                                                                         {"endpoints", "ADDRESS"},
                                                                         {"delay", "DURATION"},
                                                                         {"timeout", "DURATION"},
                                                                         {"duration", "DURATION"},
                                                                         {"ttl", "DURATION"},
                                                                         {"interval", "DURATION"},
                                                                         {"level", "LEVEL"},
                                                                         {"format", "FORMAT"},
                                                                         {"output", "FORMAT"},
                                                                         {"field", "FIELD"},
                                                                         {"fields", "FIELD"},
                                                                         {"cluster", "NAME"},
                                                                         {"table", "NAME"},
                                                                         {"profile", "NAME"},
                                                                         {"id", "ID"},
                                                                         {"server", "ID"},
                                                                         {"servers", "ID"},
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

class HelpFormatter final : public CLI::Formatter {
 public:
  std::string make_help(const CLI::App* app, std::string name, CLI::AppFormatMode mode) const override {
    if (mode == CLI::AppFormatMode::Sub) return make_expanded(app);
    const auto footer = read_footer(*app);
    Sections sections{{kCommonTitle, {}}};
    for (const auto* sub : app->get_subcommands(nullptr))
      if (sub->get_name().empty()) sections.insert(sections.begin(), {sub->get_description(), visible_options(*sub)});
    for (const auto* option : visible_options(*app)) add_to(sections, option->get_group(), option);
    std::vector<std::string> global;
    for (const auto* option : inherited_options(*app)) {
      const auto title = inherited_title(*app, *option, CLI::detail::join(footer.examples, " "));
      if (title.empty()) global.push_back(option->get_name());
      if (!title.empty()) add_to(sections, title, option);
    }

    std::string text = make_description(app) + make_usage(app, name);
    if (!footer.examples.empty())
      text += (app->get_parent() == nullptr ? "\nCommon uses:\n" : "\nFor example:\n") +
              indented(CLI::detail::join(footer.examples, "\n"));
    text += make_subcommands(app, mode) + make_positionals(app) + make_sections(std::move(sections));
    if (!footer.notes.empty()) text += "\n" + footer.notes;
    if (!global.empty())
      text += "\nGlobal options, described in " + name.substr(0, name.find(' ')) + " --help:\n" +
              indented(wrap_words(CLI::detail::join(global, " "), kListWidth - 2));
    return text;
  }

  std::string make_subcommand(const CLI::App* sub) const override {
    std::ostringstream line;
    CLI::detail::format_help(line, sub->get_name(), fit_terminal(sub->get_description()), column_width_);
    return line.str();
  }

  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode) const override {
    std::vector<std::pair<std::string, std::string>> groups;
    for (const auto* sub : app->get_subcommands(nullptr)) {
      if (sub->get_name().empty() || sub->get_group().empty()) continue;
      auto group = std::ranges::find_if(groups, [&](const auto& g) { return g.first == sub->get_group(); });
      if (group == groups.end()) group = groups.insert(group, {sub->get_group(), ""});
      group->second += make_subcommand(sub);
    }
    std::stable_partition(groups.begin(), groups.end(), [](const auto& group) { return group.first != "Subcommands"; });
    std::string text = groups.empty() ? "" : "\nSubcommands:\n";
    for (const auto& [title, lines] : groups) {
      if (groups.size() > 1) text += " " + (title == "Subcommands" ? "Other" : title) + ":\n";
      text += lines;
    }
    return text;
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
    note("$", option->get_envname());
    return fit_terminal(option->get_description() + (notes.empty() ? "" : " [" + notes + "]"));
  }

 private:
  using Sections = std::vector<std::pair<std::string, Options>>;  // by title

  static void add_to(Sections& sections, const std::string& title, const CLI::Option* option) {
    auto section = std::ranges::find(sections, title, &Sections::value_type::first);
    if (section == sections.end()) section = sections.insert(section, {title, {}});
    section->second.push_back(option);
  }

  std::string make_sections(Sections sections) const {
    for (const auto title : kSharedTitles)
      std::stable_partition(sections.begin(), sections.end(), [&](const auto& s) { return s.first != title; });
    std::string text;
    for (const auto& [title, options] : sections)
      if (!options.empty()) text += make_group(title, false, options);
    return text;
  }

  // In a pipe, a description stays on one line, so that grep finds all of it.
  std::string fit_terminal(const std::string& description) const {
    winsize terminal{};
    if (::ioctl(STDOUT_FILENO, TIOCGWINSZ, &terminal) != 0 || terminal.ws_col < kWrapWidthMin) return description;
    return wrap_words(description, terminal.ws_col - column_width_);
  }

  static std::string names(const std::set<CLI::Option*>& options) {
    std::set<std::string> sorted;
    for (const auto* option : options) sorted.insert(option->get_name());
    return CLI::detail::join(sorted, ", ");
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
