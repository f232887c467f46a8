#include "cmd/zkctl-site/deploy/logic/recovery.h"

#include <absl/strings/str_join.h>

#include <algorithm>

#include "cmd/zkctl-site/deploy/logic/host_steps.h"

namespace cantle::deploy {
namespace {

void rebuild_ensemble(const State& state, StepList& list) {
  const auto prepared = [](const HostState& host) { return host.facts.has("pending", "rebuild"); };
  // New passwords keep the lost hosts out of the new ensemble.
  if (state.old_passwords || !std::ranges::all_of(state.hosts, prepared)) {
    for (const auto& host : state.hosts) list.on(host, "begin-rebuild");
    return list.local("replace-passwords");
  }
  for (const auto& host : state.hosts) list.start(host, is_zookeeper, "start");
  list.local("rebuild");
}

// A server becomes ready only after the recovery.
void recover_tables(const State& state, StepList& list) {
  Words wait{"wait"};
  for (const auto& host : state.hosts) {
    list.start(host, is_zookeeper, "start");
    list.start(host, is_server, "launch");
    auto partds = host.partds;
    for (const auto& id : host.leaving_partds) {
      if (!host.facts.has("enabled", "partd@" + id) || host.facts.has("missing", id)) continue;
      list.on(host, "launch", {"partd@" + id, "replpush@" + id});
      partds.push_back(id);
    }
    for (const auto& id : partds) wait.push_back("node:" + id + ":active");
    if (host.metadata) wait.push_back("node:" + host.mdserver() + ":active");
  }
  list.zkctl(std::move(wait));
  list.local("recover");
  for (const auto& host : state.hosts) list.on(host, "end-rebuild");
}

// Those of `hosts` for which the probe failed.
void add_unreachable(const std::vector<HostState>& hosts, std::map<size_t, std::string>& addresses) {
  for (const auto& host : hosts)
    if (!host.unreachable.empty()) addresses[host.number] = host.address;
}

// A skipped host may be up, so it counts only if the deploy can repair nothing on the other members.
std::map<size_t, std::string> down_hosts(const State& state) {
  std::map<size_t, std::string> down;
  add_unreachable(state.hosts, down);
  add_unreachable(state.leaving, down);
  const auto can_repair = [](const HostState& host) {
    return host.facts.has("installed", "zookeeper-data") &&
           (!host.facts.has("active", kZooKeeperUnit) || host.facts.has("pending", "trial"));
  };
  if (!state.cluster.unreachable.empty() && std::ranges::none_of(state.hosts, can_repair))
    for (const auto& host : state.skipped) down[host.number] = host.address;
  return down;
}

}  // namespace

bool lacks_majority(const State& state) {
  const auto down = down_hosts(state);
  bool has_members = false;
  for (const auto& host : state.hosts) {
    const auto members = host.facts.all("member");
    size_t up = members.size();
    for (const auto& entry : down) up -= members.count(std::to_string(entry.first));
    if (2 * up > members.size()) return false;
    has_members |= !members.empty();
  }
  return state.own_ensemble && has_members && state.has_established_host();
}

std::string recovery_procedure(const State& state) {
  if (state.cluster.unreachable.empty() || state.needs_rebuild() || !lacks_majority(state)) return "";
  Words addresses;
  std::string commands;
  for (const auto& [number, address] : down_hosts(state)) {
    addresses.push_back(address);
    if (std::ranges::count(state.leaving, number, &HostState::number) == 0)
      commands += "zkctl setup DIRECTORY NEW-HOST --replace " + address + ", then ";
  }
  return "ZooKeeper has no majority without " + absl::StrJoin(addresses, " and ") +
         ". The cluster resumes without loss when they return. If they never will, make sure that they stay off and "
         "run " +
         commands +
         "zkctl deploy DIRECTORY --package FILE --accept-loss; first read Recover from the loss of most hosts in "
         "cantle-install(7)";
}

std::string partition_recovery_advice(const State& state) {
  Words addresses;
  const auto has_replicas = [&](const std::string& id) { return state.cluster.known.contains(id); };
  for (const auto* hosts : {&state.hosts, &state.skipped, &state.leaving})
    for (const auto& host : *hosts)
      if ((hosts == &state.skipped || !host.unreachable.empty()) && !state.is_live(host) &&
          std::ranges::any_of(host.partds, has_replicas))
        addresses.push_back(host.address);
  if (addresses.size() < 2) return "";
  return absl::StrJoin(addresses, " and ") +
         " are down, and a partition with most of its replicas there takes no writes and cannot move; if zkctl status "
         "lists one and the hosts will never return, follow LOST MAJORITY in cantle-operations(7)";
}

std::vector<Step> plan_rebuild(const State& state) {
  StepList list(state);
  for (const auto& host : state.hosts) {
    if (state.needs_package(host)) list.on(host, "install-package");
    list.install_zookeeper(host);
    if (!host.facts.has("pending", "rebuild")) continue;
    list.install_files(host, {host.changed_files.begin(), host.changed_files.end()}, false);
    list.stop_broken(host);
  }
  state.cluster.uuid.empty() ? rebuild_ensemble(state, list) : recover_tables(state, list);
  return list.steps;
}

std::vector<Step> plan_rollback(const State& state, const Step& failed) {
  StepList list(state);
  for (const auto& host : state.hosts) {
    const bool broken = !host.broken(is_server).empty() || !host.broken(is_zookeeper).empty();
    if (host.facts.has("pending", "trial") && !failed.tests.empty() && (failed.tests.contains(host.number) || broken))
      list.on(host, "restore-files");
  }
  return list.steps;
}

std::vector<Step> plan_restarts(const State& state, const std::vector<Step>& rollback) {
  auto restored = state;
  restored.package_hash.clear();
  std::erase_if(restored.hosts,
                [&](const HostState& host) { return std::ranges::count(rollback, host.number, &Step::host) == 0; });
  StepList list(restored);
  for (auto& host : restored.hosts) {
    host.changed_files.clear();
    std::erase_if(host.units, [&](const std::string& unit) { return !host.facts.has("enabled", unit); });
    std::erase_if(host.partds, [&](const std::string& id) { return !host.facts.has("enabled", "partd@" + id); });
    host.metadata = host.facts.has("enabled", "mdserver@" + host.mdserver());
    list.stop_broken(host);
    if (host.facts.has("installed", "zookeeper-data")) list.start(host, is_zookeeper, "start");
    for (const auto kind : {is_server, is_client}) list.start(host, kind, "launch");
  }
  for (const auto& host : restored.hosts) {
    if (host.outdated_parts().empty()) continue;
    list.await_turn(host);
    list.restart(host, host.outdated_parts());
  }
  return list.steps;
}

}  // namespace cantle::deploy
