#include "lib/daemon/profile/flag.h"

#include <CLI/CLI.hpp>

#include "lib/io/loop.h"

namespace cantle::daemon {

void add_profile_flag(CLI::App& app) {
  app.add_option("--profile", "Set of defaults: 1 (recommended) or none; default: the cluster's")
      ->type_name("TEXT")
      ->check([](const std::string& name) {
        const auto number = parse_profile(name);
        return number ? "" : number.error().text;
      });
}

std::optional<uint32_t> chosen_profile(const CLI::App& app) {
  const auto* option = app.get_option_no_throw("--profile");
  if (option == nullptr || option->count() == 0) return std::nullopt;
  return *parse_profile(option->results().back());
}

void apply_profile(CLI::App& app, uint32_t number) {
  for (const auto& setting : profile(number).settings) {
    auto* option = app.get_option_no_throw("--" + std::string(setting.option));  // null in other programs
    if (option != nullptr && option->count() == 0)
      option->run_callback_for_default()->default_val(std::string(setting.value));
  }
}

base::Result<uint32_t> follow_profile(CLI::App& app, coord::SyncSession& session, const std::string& cluster) {
  if (const auto chosen = chosen_profile(app)) return *chosen;
  TRY_ASSIGN(const auto number, read_profile(session, coord::Layout(cluster)));
  TRY(check_profile_known(number));
  apply_profile(app, number);
  return number;
}

base::Result<uint32_t> follow_profile(CLI::App& app, const GlobalFlags& flags) {
  if (const auto chosen = chosen_profile(app)) return *chosen;
  TRY_ASSIGN(const auto url, need_coord(flags));
  if (const auto valid = coord::validate_cluster_name(flags.cluster); !valid)
    return base::fail(base::Code::usage, valid.error().text);
  io::Loop loop;
  TRY_ASSIGN(const auto session, coord::SyncSession::open(loop, {.url = url, .must_exist = true, .read_only = true}));
  return follow_profile(app, *session, flags.cluster);
}

}  // namespace cantle::daemon
