#include "lib/common/daemon/cli/deferred.h"

#include <absl/strings/str_split.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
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
  std::vector<std::string> delegated;
  std::string subprogram;    // runs the delegated subcommands
  std::string main_program;  // empty unless this is a subprogram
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

void delegate(CLI::App& app, std::string_view names, std::string_view subprogram) {
  auto& root = dynamic_cast<DeferringApp&>(app);
  root.delegated = absl::StrSplit(std::string(names), ' ');
  root.subprogram = subprogram;
}

void act_as(CLI::App& app, std::string_view program, char** argv) {
  auto& name = dynamic_cast<DeferringApp&>(app).main_program = program;
  if (argv[0] != nullptr && std::filesystem::path(argv[0]).filename().string().starts_with(name + "-"))
    argv[0] = name.data();
  ::prctl(PR_SET_NAME, name.c_str());
}

bool is_subprogram(const CLI::App& app) {
  const auto* root = dynamic_cast<const DeferringApp*>(&app);
  return root != nullptr && !root->main_program.empty();
}

base::Status exec_subprogram(const CLI::App& app, const std::string& subcommand, char** argv) {
  const auto* root = dynamic_cast<const DeferringApp*>(&app);
  if (root == nullptr || !std::ranges::contains(root->delegated, subcommand)) return base::ok();
  TRY_ASSIGN(const auto path, sibling_program(root->subprogram));
  ::execv(path.c_str(), argv);
  const std::string reason = std::strerror(errno);
  return base::fail(base::Code::io_error, "cannot run " + path + ", which " + subcommand + " needs: " + reason +
                                              "; install all of cantle's programs in one directory, or run make");
}

base::Result<std::string> sibling_program(std::string_view name) {
  std::error_code error;
  auto path = std::filesystem::read_symlink("/proc/self/exe", error);
  if (error) return base::fail(base::errno_error("cannot read /proc/self/exe", error.value()));
  return path.replace_filename(name).string();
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
