#include "cmd/zkctl/deploy/executor.h"

#include <thread>

#include "cmd/zkctl/setup/ensemble.h"
#include "lib/daemon/exit.h"
#include "lib/daemon/json.h"

namespace cantle::deploy {
namespace {

constexpr base::Duration kDrainLimit = std::chrono::hours(24);  // as in zkctl node drain

// Every planned command is safe to repeat. Roles differ until the servers have finished reloading.
bool is_temporary(const Words& command, int status) {
  return status == daemon::kExitUnavailable || status == daemon::kExitTemporary || status == daemon::kExitUnknown ||
         (command[0] == "roles" && status == daemon::kExitFindings) ||
         (command[0] == "md" && status == daemon::kExitConflict);
}

base::Status perform_zkctl(const Remote& remote, const Payload& payload, Words command) {
  base::SystemClock clock;
  const auto deadline = clock.now() + remote.timeout;
  if (command[0] == "wait") command.push_back("--timeout=" + std::to_string(base::to_ms(remote.timeout)) + "ms");
  if (command[0] == "roles") command.insert(command.end(), {"--roles-file", ""});
  for (;; std::this_thread::sleep_for(std::chrono::seconds(1))) {
    TRY_ASSIGN(auto result, remote.run_zkctl(command, command[1] == "drain" ? kDrainLimit : remote.timeout));
    const bool outdated = result.status == 0 && result.output.find(payload.roles_checksum) == std::string::npos;
    if (command[0] == "roles" && (outdated || result.status == daemon::kExitFindings))
      result = {daemon::kExitFindings, "",
                "not every server has loaded roles.conf; look for reload-refused in the logs"};
    if (result.status == 0) return base::ok();
    if (!is_temporary(command, result.status)) return base::fail(base::Code::io_error, result.message);
    if (clock.now() >= deadline) return base::fail(base::Code::cancelled, result.message);
  }
}

base::Result<Remote::Variables> data_for(const Remote& remote, const Payload& payload, const State& state,
                                         const Step& step) {
  Remote::Variables data;
  if (step.action == "install-package") data["package_hash"] = {payload.package_hash};
  if (step.action == "revoke-roles") data["contents"] = {daemon::to_base64(payload.roles)};
  if (step.action == "install-files") {
    const auto files = payload.files_for(step.host, state);
    for (const auto& name : step.arguments) data["contents"].push_back(daemon::to_base64(files.at(name)));
  }
  if (step.action == "join-zookeeper" || step.action == "remove-zookeeper-member") {
    data["credentials"] = {payload.zookeeper_credentials};
    data["ensemble"] = {payload.plan.coord.substr(std::string_view("zk://").size())};
  }
  if (step.action == "join-zookeeper") {
    TRY_ASSIGN(const auto members, remote.ensemble());
    for (const auto& [number, line] : members)
      if (number != step.host) data["members"].push_back(line);
    data["member"] = {zkctl::setup::ensemble_member(payload.plan.hosts[step.host - 1])};
  }
  return data;
}

}  // namespace

base::Status perform(const Remote& remote, const Payload& payload, const State& state, const Step& step) {
  if (step.host == 0) return perform_zkctl(remote, payload, step.arguments);
  TRY_ASSIGN(const auto data, data_for(remote, payload, state, step));
  const auto input = step.action == "install-package" ? std::string_view(payload.package) : std::string_view();
  TRY(remote.call(payload.plan.hosts[step.host - 1], step.action, step.arguments, data, input));
  return base::ok();
}

}  // namespace cantle::deploy
