#include "cmd/zkctl/deploy/logic/checks.h"

#include <algorithm>

namespace cantle::deploy {
namespace {

constexpr int64_t kClockDifferenceMsMax = 2000;  // partd tolerates 5 seconds

void check_software(const State& state, const HostState& host, Words& problems) {
  const auto& facts = host.facts;
  if (!facts.has("installed", "systemd")) problems.emplace_back("systemd is not running; use Debian 12 with systemd");
  if (state.package_hash.empty() && !facts.has("installed", "cantle"))
    problems.emplace_back("cantle is not installed; pass --package");
  if (!state.package_hash.empty() && !facts.has("architecture", state.package_architecture))
    problems.push_back("its architecture is " + facts.one("architecture") + ", but the package is for " +
                       state.package_architecture + "; build one for this host");
}

void check_network(const HostState& host, Words& problems) {
  for (const auto& [unit, ports] : host.ports)
    for (const auto& port : ports)
      if (!host.runs(unit) && host.facts.has("listening", port))
        problems.push_back(unit + " needs TCP port " + port + "; stop the program that uses it");
  for (const auto& name : host.facts.all("unresolved"))
    problems.push_back("cannot resolve " + name + "; add it to DNS or /etc/hosts");
  for (const auto& name : host.facts.all("loopback"))
    if (name != host.address) problems.push_back(name + " resolves to a loopback address; correct DNS or /etc/hosts");
}

void check_peers(const State& state, const HostState& host, Words& problems) {
  for (const auto& other : state.hosts) {
    if (!other.unreachable.empty()) continue;
    if (const auto ahead = host.clock_ahead_ms_min - other.clock_ahead_ms_max; ahead > kClockDifferenceMsMax)
      problems.push_back("its clock is at least " + std::to_string(ahead) + " ms ahead of " + other.address +
                         "; synchronize the clocks");
    if (other.number < host.number && host.facts.has("hostname", other.facts.one("hostname")))
      problems.push_back("it has the same host name as " + other.address +
                         ", so placement cannot tell them apart; rename one");
  }
}

void check_identity(const State& state, const HostState& host, Words& problems) {
  const auto& cluster = state.cluster;
  if (!host.has_data()) {
    if (cluster.known.contains(host.partd()))
      problems.push_back("the data of " + host.partd() + " is missing; mount its disk, or run zkctl setup DIRECTORY " +
                         host.address + " --replace " + host.address);
    for (const auto& unit : host.facts.all("running"))
      if (unit.starts_with("partd@") && unit != "partd@" + host.partd())
        problems.push_back("it is new, but already runs " + unit + "; stop and disable its cantle units");
  } else if (host.facts.has("installed", "key") && host.changed_files.contains("ca.pem") &&
             host.changed_files.contains("host.key")) {
    problems.emplace_back("it has another CA and another key; deploy from the directory that it was set up with");
  } else if (cluster.unreachable.empty() && !state.migrates(host) && !host.facts.has("cluster", cluster.uuid)) {
    problems.push_back("its data belongs to cluster " + host.facts.one("cluster") +
                       ", which the coordination service does not have; see zkctl rebuild");
  }
}

Words host_problems(const State& state, const HostState& host) {
  if (!host.unreachable.empty())
    return {host.unreachable + "; restore access, or replace a lost host with zkctl setup --replace"};
  Words problems;
  check_software(state, host, problems);
  check_network(host, problems);
  check_peers(state, host, problems);
  check_identity(state, host, problems);
  return problems;
}

void check_removals(const State& state, Words& problems) {
  auto remaining = state.cluster.live;
  std::erase_if(remaining, [](const std::string& id) { return id.starts_with('m'); });
  for (const auto& host : state.hosts) remaining.insert(host.partd());
  for (const auto& host : state.leaving) {
    remaining.erase(host.partd());
    if (state.is_live(host) && !host.unreachable.empty())
      problems.push_back(host.address + ": its old servers are running, but " + host.unreachable + "; stop them");
  }
  for (const auto& table : state.cluster.tables)
    if (table.replicas > remaining.size())
      problems.push_back("table " + table.name + " has " + std::to_string(table.replicas) + " replicas, but only " +
                         std::to_string(remaining.size()) +
                         " servers would remain; add a host, or lower the count with zkctl table set");
}

}  // namespace

Words find_problems(const State& state) {
  Words problems;
  for (const auto& host : state.hosts)
    for (const auto& problem : host_problems(state, host)) problems.push_back(host.address + ": " + problem);
  if (!state.leaving.empty()) check_removals(state, problems);
  if (!state.own_ensemble && !state.cluster.unreachable.empty()) problems.push_back(state.cluster.unreachable);
  return problems;
}

}  // namespace cantle::deploy
