#include "lib/common/daemon/cli/deferred.h"

#include <absl/strings/str_split.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <utility>

namespace cantle::cli {
namespace {

struct Deferred {
  std::vector<std::string> names;
  std::function<void()> add;  // null after it has run
};

struct DeferringApp final : CLI::App {
  using CLI::App::App;
  std::vector<Deferred> deferred;
};

// Runs the wanted declarations that have not run yet. Returns whether there was one.
bool add_deferred_if(CLI::App& app, const std::function<bool(const Deferred&)>& wanted) {
  auto* root = dynamic_cast<DeferringApp*>(&app);
  if (root == nullptr) return false;
  bool added = false;
  for (auto& entry : root->deferred) {
    if (!entry.add || !wanted(entry)) continue;
    std::exchange(entry.add, nullptr)();
    added = true;
  }
  return added;
}

// Also true for some keys and values, which only costs time.
bool may_list_subcommands(const std::string& word) {
  return word == "help" || word == "__complete" || word.starts_with("--help") || word.starts_with("-h");
}

}  // namespace

void defer(CLI::App& app, std::string_view names, std::function<void()> add) {
  dynamic_cast<DeferringApp&>(app).deferred.push_back(
      {absl::StrSplit(std::string(names), ' ', absl::SkipEmpty()), std::move(add)});
}

std::unique_ptr<CLI::App> make_deferring_app(std::string_view description) {
  return std::make_unique<DeferringApp>(std::string(description));
}

void add_needed_subcommands(CLI::App& app, const std::vector<std::string>& arguments) {
  const auto is_named = [&](const Deferred& entry) {
    return std::ranges::find_first_of(arguments, entry.names) != arguments.end();
  };
  if (std::ranges::any_of(arguments, may_list_subcommands) || !add_deferred_if(app, is_named))
    add_remaining_subcommands(app);
}

std::vector<CLI::App*> add_remaining_subcommands(CLI::App& app) {
  const auto before = std::ssize(app.get_subcommands(nullptr));
  add_deferred_if(app, [](const Deferred&) { return true; });
  const auto all = app.get_subcommands(nullptr);
  return {all.begin() + before, all.end()};
}

}  // namespace cantle::cli
