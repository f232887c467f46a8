// The layout of --help: subcommands first, and options without CLI11's type names.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <sstream>

#include "lib/daemon/help.h"

namespace cantle::daemon {
namespace {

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
  static constexpr std::pair<std::string_view, const char*> kBySuffix[] = {
      {"file", "FILE"},        {"config", "FILE"},       {"tls-ca", "FILE"},       {"tls-cert", "FILE"},
      {"tls-key", "FILE"},     {"-log", "FILE"},         {"dir", "DIR"},           {"socket", "PATH"},
      {"coord", "URL"},        {"listen", "ADDRESS"},    {"advertise", "ADDRESS"}, {"endpoints", "ADDRESS"},
      {"timeout", "DURATION"}, {"duration", "DURATION"}, {"ttl", "DURATION"},      {"interval", "DURATION"},
      {"level", "LEVEL"},      {"format", "FORMAT"},     {"output", "FORMAT"},     {"field", "FIELD"},
      {"cluster", "NAME"},     {"table", "NAME"},        {"server", "ID"},         {"servers", "ID"}};
  for (const auto& [suffix, placeholder] : kBySuffix)
    if (option.get_single_name().ends_with(suffix)) return placeholder;
  return "VALUE";
}

class HelpFormatter final : public CLI::Formatter {
 public:
  std::string make_help(const CLI::App* app, std::string name, CLI::AppFormatMode mode) const override {
    if (mode == CLI::AppFormatMode::Sub) return make_expanded(app);
    std::string option_groups;
    for (const auto* sub : app->get_subcommands(nullptr))
      if (sub->get_name().empty()) option_groups += make_group(sub->get_description(), false, own_options(*sub));
    return make_description(app) + make_usage(app, name) + make_subcommands(app, mode) + make_positionals(app) +
           option_groups + make_groups(app, mode) + inherited_options(*app) + "\n" + make_footer(app);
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
    return option->get_description() + (notes.empty() ? "" : " [" + notes + "]");
  }

 private:
  static std::string names(const std::set<CLI::Option*>& options) {
    std::set<std::string> sorted;
    for (const auto* option : options) sorted.insert(option->get_name());
    return CLI::detail::join(sorted, ", ");
  }

  static std::vector<const CLI::Option*> own_options(const CLI::App& app) {
    return app.get_options([&](const CLI::Option* option) {
      return option->nonpositional() && !option->get_group().empty() && option != app.get_help_ptr();
    });
  }

  std::string inherited_options(const CLI::App& app) const {
    std::vector<const CLI::Option*> inherited;
    for (const auto* parent = app.get_parent(); parent != nullptr; parent = parent->get_parent())
      for (const auto* option : own_options(*parent))
        if (app.get_option_no_throw(option->get_name()) == nullptr) inherited.push_back(option);
    return inherited.empty() ? "" : make_group("Global options", false, inherited);
  }
};

}  // namespace

void show_inherited_options(CLI::App& app) {
  app.formatter(std::make_shared<HelpFormatter>());
  for (auto* sub : app.get_subcommands(nullptr)) show_inherited_options(*sub);
}

void group_subcommands(CLI::App& app, const std::string& title, const std::string& names) {
  std::istringstream words(names);
  for (std::string name; words >> name;) app.get_subcommand(name)->group(title);
}

}  // namespace cantle::daemon
