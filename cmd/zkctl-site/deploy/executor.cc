#include "cmd/zkctl-site/deploy/executor.h"

#include <absl/strings/str_join.h>
#include <absl/strings/str_split.h>

#include <algorithm>
#include <cstdio>
#include <thread>

#include "cmd/zkctl-site/setup/ensemble.h"
#include "cmd/zkctl-site/setup/host_files.h"
#include "cmd/zkctl-site/setup/rotation.h"
#include "lib/common/base/check.h"
#include "lib/common/daemon/exit.h"
#include "lib/common/daemon/json.h"
#include "lib/control/model/site_record.h"

namespace cantle::deploy {
namespace {

constexpr base::Duration kDrainLimit = std::chrono::hours(24);  // as in zkctl node drain
constexpr base::Duration kRegistrationTime = std::chrono::seconds(20);

// Every planned command is safe to repeat. Roles differ until the servers have finished reloading.
bool is_temporary(const Words& command, int status) {
  return status == daemon::kExitUnavailable || status == daemon::kExitTemporary || status == daemon::kExitUnknown ||
         (command[0] == "roles" && status == daemon::kExitFindings) ||
         ((command[0] == "md" || command.back() == "--no-wait") && status == daemon::kExitConflict);
}

}  // namespace

base::Status Executor::perform(const Step& step) const {
  if (step.host == 0) return perform_here(step);
  TRY_ASSIGN(const auto data, data_for(step));
  const auto input = step.action == "install-package" ? std::string_view(payload_.package) : std::string_view();
  const auto arguments = step.action == "restart-unregistered" ? still_unregistered(step.arguments) : step.arguments;
  TRY(remote_.call(payload_.plan.hosts[step.host - 1], step.action, arguments, data, input));
  return base::ok();
}

// After an outage of ZooKeeper, servers that have kept serving need a moment to register again.
Words Executor::still_unregistered(Words units) const {
  base::SystemClock clock;
  const auto deadline = clock.now() + std::min(kRegistrationTime, remote_.timeout);
  std::erase_if(units, [&](const std::string& unit) {
    const auto left = std::max<base::Duration>(deadline - clock.now(), std::chrono::seconds(2));
    const auto result = remote_.run_zkctl({"wait", "node:" + unit.substr(unit.find('@') + 1) + ":active",
                                           "--timeout=" + std::to_string(base::to_ms(left)) + "ms"},
                                          left);
    return result && result->status == 0;
  });
  return units;
}

base::Status Executor::perform_here(const Step& step) const {
  base::SystemRandom random;
  if (step.action == "zkctl") return zkctl(step.arguments);
  if (step.action == "record-revision") return write_record(step.arguments, state_.cluster.ensemble_closed);
  if (step.action == "rotate-secrets")
    return zkctl::setup::advance_rotation(site_, random, [this](const auto& path) { return secure_znodes(path); });
  if (step.action == "zookeeper-tls-stage")
    return zkctl::setup::write_tls_stage(site_, random, std::stoul(step.arguments[0]));
  if (step.action == "replace-passwords") return zkctl::setup::replace_passwords(site_, random);
  if (step.action == "rename-backup-jobs") return rename_backup_jobs();
  if (step.action == "rebuild") return rebuild();
  // Without --lost, a server that has just restarted would count as lost.
  if (step.action == "recover")
    return lost_servers().empty() ? base::ok() : zkctl({"recover", "--accept-loss", "--lost", lost_servers()});
  CHECK(step.action == "close-ensemble");
  TRY(secure_znodes(site_.path("zk.auth")));
  return write_record({}, true);
}

base::Result<Remote::Variables> Executor::data_for(const Step& step) const {
  const auto& host = payload_.plan.hosts[step.host - 1];
  Remote::Variables data;
  if (!host.removed) data["revision"] = {state_.revisions.current().text()};
  if (step.action == "install-package") data["package_hash"] = {payload_.package_hash};
  if (step.action == "revoke-roles") data["contents"] = {daemon::to_base64(payload_.roles)};
  if (step.action == "install-files") {
    const auto files = payload_.files_for(step.host, state_);
    for (const auto& name : step.arguments)
      data["contents"].push_back(files.contains(name) ? daemon::to_base64(files.at(name)) : "-");
  }
  if (step.action == "join-zookeeper" || step.action == "bind-zookeeper" || step.action == "remove-zookeeper-member") {
    data["credentials"] = {payload_.zookeeper_credentials};
    data["ensemble"] = {payload_.plan.coord};
    data["member"] = {zkctl::setup::ensemble_member(payload_.plan, host)};
  }
  if (step.action == "join-zookeeper") {
    TRY_ASSIGN(const auto members, remote_.ensemble());
    for (const auto& [number, line] : members)
      if (number != step.host) data["members"].push_back(line);
  }
  return data;
}

base::Status Executor::zkctl(Words command) const {
  base::SystemClock clock;
  const auto deadline = clock.now() + remote_.timeout;
  if (command[0] == "wait") command.push_back("--timeout=" + std::to_string(base::to_ms(remote_.timeout)) + "ms");
  if (command[0] == "roles") command.insert(command.end(), {"--roles-file", ""});
  const bool recovers = command[0] == "recover";
  for (;; std::this_thread::sleep_for(std::chrono::seconds(1))) {
    TRY_ASSIGN(auto result,
               remote_.run_zkctl(command, command[1] == "drain" || recovers ? kDrainLimit : remote_.timeout));
    if (recovers) std::fputs(result.output.c_str(), stderr);  // what may have been lost
    if (command[0] == "roles" && (result.status == 0 || result.status == daemon::kExitFindings))
      result = {has_loaded_roles(result.output) ? 0 : daemon::kExitFindings, "",
                "not every server has loaded roles.conf; look for reload-refused in the logs"};
    if (result.status == 0) return base::ok();
    if (!is_temporary(command, result.status)) return base::fail(base::Code::io_error, result.message);
    if (clock.now() >= deadline) return base::fail(base::Code::cancelled, result.message);
  }
}

bool Executor::has_loaded_roles(const std::string& report) const {
  for (const auto line : absl::StrSplit(report, '\n', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> row = absl::StrSplit(line, '\t');
    const auto has_server = [&](const HostState& host) { return std::ranges::count(host.servers(), row.first) > 0; };
    if (row.second != payload_.roles_checksum && std::ranges::none_of(state_.skipped, has_server)) return false;
  }
  return true;
}

base::Status Executor::write_record(const Words& skipped, bool closed) const {
  coord::Lines record;
  record.add(kRevisionKey, state_.revisions.current().text());
  if (!skipped.empty()) record.add(kSkippedKey, absl::StrJoin(skipped, ","));
  if (closed) record.word(kClosedWord);
  return zkctl({"set", kSiteRecordPath, record.text()});
}

base::Status Executor::secure_znodes(const std::string& credentials) const {
  Words command{"acl", "secure", "--coord-auth-file", credentials};
  if (state_.own_ensemble) command.emplace_back("--ensemble");
  if (state_.force) command.emplace_back("--force");
  return zkctl(std::move(command));
}

// The partition servers that the plan has removed, unless they still run on one of its hosts.
std::string Executor::lost_servers() const {
  Words ids;
  for (const auto& host : payload_.plan.hosts)
    for (const auto& server : host.layout.servers) {
      const auto id = server.id(host.number);
      const bool survives = state_.any_host("enabled", "partd@" + id) && !state_.any_host("missing", id);
      const bool known = state_.cluster.uuid.empty() || state_.cluster.known.contains(id);
      if ((host.removed || server.removed) && !survives && known) ids.push_back(id);
    }
  return absl::StrJoin(ids, ",");
}

base::Status Executor::rebuild() const {
  TRY(zkctl({"cat", "/zookeeper/config"}));
  if (remote_.query({"cat", "/" + payload_.plan.cluster + "/format"})) return base::ok();
  const std::string folder = "inventories/";
  TRY(site_.make_directory(folder));
  Words command{"rebuild", "--lost", lost_servers()};
  for (const auto& host : state_.hosts)
    for (const auto& id : host.servers()) {
      if (host.facts.has("missing", id)) continue;
      const auto directory = (host.disks.contains(id) ? host.disks.at(id) : zkctl::setup::kDefaultDisk) + "/" + id;
      TRY_ASSIGN(auto files, remote_.fetch(payload_.plan.hosts[host.number - 1], "print-inventory", {directory}));
      TRY(site_.write(folder + id, files["inventory"]));
      command.push_back(site_.path(folder + id));
    }
  // After a failure, the operator can run zkctl rebuild on the files with other flags.
  if (auto done = zkctl(command); !done)
    return base::fail(std::move(done).error().wrap("zkctl " + absl::StrJoin(command, " ")));
  return site_.remove(folder);
}

base::Status Executor::rename_backup_jobs() const {
  auto plan = payload_.plan;
  ++plan.earlier_clusters;
  std::fprintf(stderr,
               "zkctl: %s has backups of an earlier cluster, which stay as they are; new ones go to "
               "/var/lib/cantle-backup/daily%s and log%s\n",
               plan.backup.c_str(), plan.job_suffix().c_str(), plan.job_suffix().c_str());
  TRY(zkctl::setup::write_derived_files(site_, plan));
  return site_.write("plan", plan.text());
}

}  // namespace cantle::deploy
