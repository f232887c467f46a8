#include "cmd/zkctl-site/deploy/logic/host_steps.h"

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

// A server that is not ready may be in the middle of a long recovery, so it stops only if it has old files.
// ZooKeeper loses nothing, and some of its failures last until a restart.
void StepList::stop_broken(const HostState& host) {
  const auto parts = host.outdated_parts();
  auto units = parts.contains("cantle") || state_.needs_package(host) ? host.broken(is_server) : Words();
  const bool restarts_zookeeper = parts.contains("zookeeper") || host.facts.has("active", kZooKeeperUnit);
  if (restarts_zookeeper && !host.broken(is_zookeeper).empty()) units.emplace_back(kZooKeeperUnit);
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

bool StepList::restart_unregistered(const HostState& host) {
  Words units;
  for (const auto& unit : host.units) {
    const auto id = unit.substr(unit.find('@') + 1);
    const bool registers = unit.starts_with("partd@") || unit.starts_with("mdserver@");
    if (registers && host.is_healthy(unit) && state_.cluster.known.contains(id) && !state_.cluster.live.contains(id))
      units.push_back(unit);
  }
  if (units.empty()) return false;
  on(host, "restart-unregistered", units);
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
