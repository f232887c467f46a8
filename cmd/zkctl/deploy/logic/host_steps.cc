#include "cmd/zkctl/deploy/logic/host_steps.h"

#include <algorithm>
#include <utility>

namespace cantle::deploy {

void StepList::on(const HostState& host, const char* action, Words arguments) {
  steps.push_back({host.number, action, std::move(arguments)});
}

void StepList::install_zookeeper(const HostState& host) {
  if (state_.own_ensemble && host.metadata && !host.facts.has("installed", "zookeeper")) on(host, "install-zookeeper");
}

void StepList::install_files(const HostState& host, const Words& files, bool on_trial) {
  if (files.empty() && !host.facts.has("pending", "reload")) return;
  if (on_trial && !std::exchange(on_trial_[host.number], true)) on(host, "save-files");
  std::set<std::string> parts;
  for (const auto& file : files) parts.insert(host.part_using(file));
  parts.erase("");
  if (!parts.empty()) on(host, "schedule-restart", {parts.begin(), parts.end()});
  on(host, "install-files", files);
  blame(host);
}

void StepList::confirm_files(const HostState& host) {
  auto& on_trial = on_trial_.try_emplace(host.number, host.facts.has("pending", "trial")).first->second;
  if (std::exchange(on_trial, false)) on(host, "confirm-files");
}

// Only if they have old files, because a server may be in the middle of a long recovery.
void StepList::stop_broken(const HostState& host) {
  const auto parts = host.outdated_parts();
  auto units = parts.contains("cantle") || state_.needs_package(host) ? host.broken(is_server) : Words();
  if (parts.contains("zookeeper") && !host.broken(is_zookeeper).empty()) units.emplace_back(kZooKeeperUnit);
  std::erase_if(units, [&](const std::string& unit) { return !host.runs(unit); });
  if (!units.empty()) on(host, "stop-unready", units);
}

bool StepList::start(const HostState& host, UnitKind kind, const char* action) {
  auto stopped = host;
  if (state_.migrates(host)) stopped.facts.values.erase("active");
  const auto units = stopped.stopped(kind);
  if (units.empty()) return false;
  on(host, action, units);
  blame(host);
  return true;
}

void StepList::await_servers(const HostState& host) {
  Words wait{"wait"};
  for (const auto& list : {host.partds, host.unknown_partds()})
    for (const auto& id : list)
      if (!host.facts.has("masked", "partd@" + id)) wait.push_back("node:" + id + ":ready");
  if (host.metadata) wait.push_back("md:" + host.mdserver() + ":current");
  if (wait.size() == 1) return;
  zkctl(std::move(wait));
  blame(host);
}

void StepList::await_turn(const HostState& host) {
  if (!state_.allow_downtime) zkctl({"wait", "--can-stop", host.address});
}

void StepList::restart(const HostState& host, const std::set<std::string>& parts) {
  on(host, "restart", {parts.begin(), parts.end()});
  blame(host);
  await_servers(host);
}

}  // namespace cantle::deploy
