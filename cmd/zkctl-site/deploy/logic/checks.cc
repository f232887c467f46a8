#include "cmd/zkctl-site/deploy/logic/checks.h"

#include <algorithm>
#include <cstdlib>

#include "cmd/zkctl-site/deploy/logic/recovery.h"
#include "cmd/zkctl-site/deploy/logic/storage.h"
#include "cmd/zkctl-site/deploy/logic/zookeeper_address.h"

namespace cantle::deploy {
namespace {

constexpr int64_t kClockDifferenceMsMax = 2000;  // partd tolerates 5 seconds
constexpr size_t kCoresPerServer = 4;

void check_software(const State& state, const HostState& host, Words& problems) {
  const auto& facts = host.facts;
  if (!facts.has("installed", "systemd"))
    problems.emplace_back("systemd is not running; use Debian 12 or 13 with systemd");
  if (state.package_hash.empty() && !facts.has("installed", "cantle"))
    problems.emplace_back("cantle is not installed; pass --package");
  if (state.tls_stage >= kTlsUsed && state.lacks_tls(host))
    problems.emplace_back("releases before 1.0.0 cannot reach ZooKeeper with TLS; pass a newer --package");
  if (!state.package_hash.empty() && !facts.has("architecture", state.package_architecture))
    problems.push_back("its architecture is " + facts.one("architecture") + ", but the package is for " +
                       state.package_architecture + "; build one for this host");
  else if (const auto reason = facts.one("uninstallable"); !reason.empty())
    problems.push_back("apt cannot install the package: " + reason +
                       "; correct the host's apt sources, or build a package for its release");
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

void check_data(const State& state, const HostState& host, Words& problems) {
  const auto command = "; mount its disk, or run zkctl setup DIRECTORY " + host.address;
  const auto is_lost = [&](const std::string& id, const char* program) {
    if (host.has_data() && !host.facts.has("missing", id)) return false;
    if (!state.cluster.uuid.empty() || !state.needs_rebuild()) return state.cluster.known.contains(id);
    if (!host.has_data())
      return !host.facts.has("pending", "rebuild") && state.any_host("member", std::to_string(host.number));
    return host.facts.has("enabled", program + id);
  };
  const auto replace_host = " is missing" + command + " --replace " + host.address;
  for (const auto& id : host.partds) {
    if (!is_lost(id, "partd@")) continue;
    if (!host.has_data()) return problems.push_back("the data of " + id + replace_host);
    problems.push_back("the data of " + id + " is missing" + command + " --replace-disk " + host.disks.at(id));
  }
  if (host.metadata && is_lost(host.mdserver(), "mdserver@"))
    problems.push_back("the data of " + host.mdserver() + replace_host);
}

void check_identity(const State& state, const HostState& host, Words& problems) {
  const auto& cluster = state.cluster;
  if (!host.has_data()) {
    for (const auto& id : host.unknown_partds())
      problems.push_back("it is new, but already runs partd@" + id + "; stop and disable its cantle units");
  } else if (host.facts.has("installed", "key") && host.changed_files.contains("ca.pem") &&
             host.changed_files.contains("host.key")) {
    problems.emplace_back("it has another CA and another key; deploy from the directory that it was set up with");
  } else if (cluster.unreachable.empty() && !state.migrates(host) && !host.facts.has("pending", "rebuild")) {
    for (const auto& uuid : host.facts.all("cluster"))
      if (uuid != cluster.uuid)
        problems.push_back("its data belongs to cluster " + uuid +
                           ", which the coordination service does not have; see zkctl rebuild");
  }
}

// The other hosts can do without it, unless they must form an ensemble or take over from a running host.
bool skip_helps(const State& state) {
  if (state.hosts.size() == 1 || std::ranges::count(state.leaving, "", &HostState::unreachable) > 0) return false;
  if (!state.own_ensemble || state.cluster.unreachable.empty()) return !state.needs_rebuild();
  return state.has_established_host() && !state.needs_rebuild() && !lacks_majority(state);
}

// Those that may take a while to repair, and need not keep the other hosts waiting.
Words resource_problems(const State& state, const HostState& host) {
  auto storage = check_storage(state, host);
  auto problems = std::move(storage.problems);
  if (!storage.unmounted) check_data(state, host, problems);
  if (host.waits_for_address)
    if (auto problem = choose_zookeeper_address(state, host).problem; !problem.empty()) problems.push_back(problem);
  return problems;
}

Words host_problems(const State& state, const HostState& host) {
  auto problems = host.unreachable.empty()
                      ? resource_problems(state, host)
                      : Words{host.unreachable + "; restore access, or replace a lost host with zkctl setup --replace"};
  if (skip_helps(state))
    for (auto& problem : problems) problem += "; to deploy to the other hosts meanwhile, pass --skip " + host.address;
  if (!host.unreachable.empty()) return problems;
  check_software(state, host, problems);
  check_network(host, problems);
  check_peers(state, host, problems);
  check_identity(state, host, problems);
  for (const auto& path : host.needed_paths)
    if (!host.facts.has("found", path)) problems.push_back(path + " does not exist; create it, or correct the setting");
  if (host.number == state.reset_zookeeper && host.facts.has("serving", "zookeeper"))
    problems.emplace_back("its ZooKeeper server works; leave out --reset-zookeeper");
  return problems;
}

size_t planned_partds(const State& state) {
  size_t count = 0;
  for (const auto* hosts : {&state.hosts, &state.skipped})
    for (const auto& host : *hosts) count += host.partds.size() + host.unknown_partds().size();
  return count;
}

void check_removals(const State& state, Words& problems) {
  auto others = state.cluster.live;  // on hosts that are not in the plan
  std::erase_if(others, [](const std::string& id) { return id.starts_with('m'); });
  for (const auto* hosts : {&state.hosts, &state.skipped, &state.leaving})
    for (const auto& host : *hosts)
      for (const auto& ids : {host.servers(), host.unknown_partds()})
        for (const auto& id : ids) others.erase(id);
  for (const auto& host : state.leaving) {
    if (state.is_live(host) && !host.unreachable.empty())
      problems.push_back(host.address + ": its old servers are running, but " + host.unreachable + "; stop them");
    if (host.unreachable.empty() && !state.skipped.empty())
      problems.push_back(host.address + ": a running host cannot leave while another is skipped; restore or replace " +
                         state.skipped[0].address + " first");
    for (const auto& id : host.unknown_partds())
      problems.push_back(host.address + ": it runs " + id + ", which is not in the plan; run zkctl node remove " + id +
                         ", and disable its units");
  }
  const size_t remaining = state.hosts.size() + state.skipped.size() + others.size();
  for (const auto& table : state.cluster.tables)
    if (table.replicas > remaining && (remaining < kCopies || table.replicas > others.size() + planned_partds(state)))
      problems.push_back("table " + table.name + " has " + std::to_string(table.replicas) + " replicas, but only " +
                         std::to_string(remaining) +
                         " hosts would remain; add a host, or lower the count with zkctl table set");
}

// While it is unreachable.
void check_coordination(const State& state, Words& problems) {
  const auto survivor = std::ranges::find(state.leaving, "", &HostState::unreachable);
  const bool starts_empty = state.needs_rebuild() || !state.has_established_host();
  const auto has_maps = [](const HostState& host) {
    return host.metadata && host.has_data() && !host.facts.has("missing", host.mdserver());
  };
  if (!state.own_ensemble)
    problems.push_back(state.cluster.unreachable);
  else if (survivor != state.leaving.end() && (starts_empty || !state.any_host("installed", "zookeeper-data")))
    problems.push_back(
        survivor->address +
        " was removed, but may have the last coordination data; keep it with zkctl setup --undo, or shut it down");
  else if (starts_empty && !state.skipped.empty())
    problems.push_back("a new ZooKeeper ensemble needs every host; restore or replace " + state.skipped[0].address);
  else if (state.needs_rebuild() && std::ranges::none_of(state.hosts, has_maps))
    problems.emplace_back(
        "no metadata server has survived; see Recover from the loss of all hosts in cantle-install(7)");
}

// A server of 1.0.0 or later waits until no older one runs, and then raises the format for good. A rolling restart
// would wait for the first host forever, or end the chance to roll back without notice.
void check_format(const State& state, Words& problems) {
  const auto is_old = [&](const HostState& host) { return state.lacks_tls(host); };
  const auto runs_old_server = [](const HostState& host) {
    return host.facts.has("lacks", "zookeeper-tls") && std::ranges::any_of(host.facts.all("running"), is_server);
  };
  const auto skips_release = [&](const HostState& host) { return runs_old_server(host) && !is_old(host); };
  const bool has_old_format = state.cluster.format < model::kFormatServed;
  if (!has_old_format && std::ranges::none_of(state.hosts, skips_release)) return;
  if (std::ranges::all_of(state.hosts, is_old)) return;
  if (state.cluster.live.empty() && std::ranges::none_of(state.hosts, runs_old_server)) return;
  problems.push_back((has_old_format ? "the cluster has format " + std::to_string(state.cluster.format)
                                     : "servers of an older release are running") +
                     ", but a rolling upgrade needs release 1.0.0 and format " + std::to_string(model::kFormatServed) +
                     "; run systemctl stop cantle.target on every host and deploy again or, to stay online, first "
                     "upgrade to 1.0.0 as its cantle-upgrade(7) describes");
}

std::string revision_problem(const State& state) {
  const auto own = state.revisions.current();
  for (const auto& [place, revision] : state.deployed_revisions()) {
    const bool lacks_servers = revision.permanent_changes > own.permanent_changes;
    if (!lacks_servers && (state.force || state.revisions.descends_from(revision))) continue;
    return std::string(revision.number > own.number ? "this copy of the directory is stale"
                                                    : "this copy of the directory has diverged") +
           ": it has revision " + std::to_string(own.number) + ", and " + place + " has revision " +
           std::to_string(revision.number) + " from another copy; use that copy, " +
           (lacks_servers ? "or recreate it with --recover-from" : "or discard its changes with --force");
  }
  return "";
}

}  // namespace

Words find_problems(const State& state) {
  // Any other problem could follow from this one.
  if (auto problem = revision_problem(state); !problem.empty()) return {problem};
  Words problems;
  check_format(state, problems);
  for (const auto& host : state.hosts)
    for (const auto& problem : host_problems(state, host)) problems.push_back(host.address + ": " + problem);
  if (!state.leaving.empty() && !state.needs_rebuild()) check_removals(state, problems);
  if (!state.cluster.unreachable.empty() && (problems.empty() || !state.own_ensemble))
    check_coordination(state, problems);
  if (problems.empty() && state.needs_rebuild() && !state.skipped.empty())
    problems.push_back("the rebuild needs every host; restore or replace " + state.skipped[0].address);
  if (auto procedure = recovery_procedure(state); !procedure.empty()) problems.push_back(procedure);
  return problems;
}

Words find_advice(const State& state) {
  Words advice;
  if (auto text = partition_recovery_advice(state); !text.empty()) advice.push_back(text);
  for (const auto& host : state.hosts) {
    for (const auto& text : check_storage(state, host).advice) advice.push_back(host.address + ": " + text);
    const size_t cores = std::strtoul(host.facts.one("cores").c_str(), nullptr, 10);
    const size_t servers = host.partds.size() + host.unknown_partds().size(),
                 advised = std::min<size_t>(cores / kCoresPerServer, 32);
    if (servers < advised)
      advice.push_back(host.address + ": about " + std::to_string(cores - servers * kCoresPerServer) + " of its " +
                       std::to_string(cores) + " cores will stay idle; to use them, run zkctl setup DIRECTORY " +
                       host.address + " --servers " + std::to_string(advised));
  }
  const auto downtime = state.allow_downtime ? "" : rolling_downtime_reason(state);
  if (const bool secrets = state.old_passwords || state.old_ca; secrets || state.tls_goal() != state.tls_stage) {
    const std::string text = secrets ? "new secrets for the hosts need a restart of each, "
                                     : "ZooKeeper's new TLS settings need a restart of each host, ";
    if (!state.skipped.empty())
      advice.push_back(text + "and wait for a deploy without --skip");
    else if (!downtime.empty())
      advice.push_back(text + "and " + downtime + "; they wait for a deploy with --allow-downtime");
  }
  if (state.own_ensemble && state.tls_goal() < kTlsUsed && !state.keeps_tls_stage)
    advice.emplace_back(std::string("ZooKeeper's password and the metadata cross the network in clear text until ") +
                        (state.plaintext_zookeeper ? "a deploy without --plaintext-zookeeper"
                                                   : "every host has release 1.0.0 or later"));
  return advice;
}

}  // namespace cantle::deploy
