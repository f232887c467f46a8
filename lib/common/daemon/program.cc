#include "lib/common/daemon/program.h"

#include <algorithm>

#include "lib/common/coord/layout.h"
#include "lib/common/daemon/access/access_control.h"
#include "lib/common/daemon/access/token_reload.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/model/ids.h"

namespace cantle::daemon {

Program::Program(std::string_view description, GlobalFlags& flags, std::string_view log_level)
    : cli::App(description), flags_(flags) {
  continue_after_closed_output();
  flags.log_level = log_level;
  add_global_flags(*this, flags);
  require_subcommand(1);
}

cli::App* Program::add_command(std::string_view name, std::string_view help, std::string_view footer, Body body) {
  auto* command = add_subcommand(name, help)->footer(footer);
  commands_.emplace_back(command, std::move(body));
  return command;
}

int Program::run(int argc, char** argv) {
  return run(argc, argv, [this] { return run_command(); });
}

int Program::run(int argc, char** argv, const Body& body) {
  arguments_.assign(argv + std::min(argc, 1), argv + argc);
  return daemon::run(*this, argc, argv, flags_, body);
}

base::Result<int> Program::run_command() const {
  for (const auto& [command, body] : commands_)
    if (command->parsed()) return body();
  return base::fail(base::Code::usage, "a subcommand is required; see " + get_name() + " --help");
}

Source Program::source(std::string_view option) const { return source_of(*get_option(option), arguments_); }

void add_session_flag(cli::App& app, uint32_t& session_ms) {
  app.add_option("--session-ms", session_ms, "Coordination session timeout to request")
      ->check(cli::Range(500, 60000))
      ->capture_default_str()
      ->group("Connection options");
}

base::Result<std::string> prepare_server(const GlobalFlags& flags, DaemonFlags& own) {
  TRY(need_coord(flags));
  TRY_ASSIGN(auto token, adopt_token(flags));
  TRY_ASSIGN(own.coord_auth, read_coord_auth(flags));
  if (auto valid = coord::validate_cluster_name(flags.cluster); !valid)
    return base::fail(base::Code::usage, valid.error().text);
  if (auto valid = model::validate_server_id(own.id); !valid)
    return base::fail(base::Code::usage, "--id: " + valid.error().text);
  if (own.data_dir.empty()) return base::fail(base::Code::usage, "--data-dir is required");
  return token;
}

base::Status reload_server(const GlobalFlags& flags, DaemonFlags& own, std::set<std::string> options,
                           const std::function<base::Status()>& apply) {
  options.insert({"roles-file", "audit-log"});
  return reload_with_token(flags, std::move(options), [&]() -> base::Status {
    TRY(load_access(flags, own));
    return apply();
  });
}

}  // namespace cantle::daemon
