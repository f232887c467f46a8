#include "cmd/zkctl/deploy/survey.h"

#include <absl/strings/str_split.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <utility>

#include "cmd/zkctl/setup/ensemble.h"
#include "lib/daemon/text_input.h"
#include "lib/model/series.h"

namespace cantle::deploy {
namespace {

namespace setup = zkctl::setup;

int64_t unix_ms() { return std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1); }

HostState planned_host(const setup::Plan& plan, const setup::Host& host) {
  return {.address = host.address, .number = host.number, .metadata = host.metadata, .units = plan.unit_names(host)};
}

Words ports_of(const Payload& payload, size_t host, const std::string& unit) {
  Words ports;
  if (unit == kZooKeeperUnit)
    for (const auto port : {setup::kPortZooKeeper, setup::kPortZooKeeperQuorum, setup::kPortZooKeeperElection})
      ports.push_back(std::to_string(port));
  for (const char* name : {"listen", "metrics-listen"})
    for (const auto& address : payload.setting(host, unit.substr(0, unit.find_first_of("@-")), name))
      ports.push_back(address.substr(address.rfind(':') + 1));
  return ports;
}

void probe(const Remote& remote, const setup::Plan& plan, HostState& host) {
  Words peers;
  for (const auto& peer : plan.current_hosts()) peers.push_back(peer.address);
  const auto before = unix_ms();
  const auto output = remote.call(plan.hosts[host.number - 1], "probe", host.units, {{"peers", peers}});
  if (!output) {
    host.unreachable = output.error().text;
    return;
  }
  for (const auto line : absl::StrSplit(*output, '\n')) {
    const std::pair<std::string, std::string> fact = absl::StrSplit(line, absl::MaxSplits(' ', 1));
    host.facts.values[fact.first].insert(fact.second);
  }
  const int64_t clock = std::strtoll(host.facts.one("clock").c_str(), nullptr, 10);
  if (clock <= 0) {
    host.unreachable = "the ssh account did not run the command";
    return;
  }
  host.clock_ahead_ms_min = clock - unix_ms();
  host.clock_ahead_ms_max = clock - before;
}

base::Status read_servers(const Remote& remote, ClusterState& cluster) {
  TRY_ASSIGN(auto rows, remote.query({"node", "list"}));
  for (auto& row : rows) {
    row.resize(6);
    const auto &id = row[0], &role = row[1], &state = row[2], &weight = row[4];
    const std::set<std::string> flags = absl::StrSplit(row[5], ',');
    if (!weight.empty()) cluster.known.insert(id);
    if (state != "down" && state != "dead") cluster.live.insert(id);
    if (flags.contains("dead") && (role == "mdserver" || flags.contains("drain"))) cluster.retired.insert(id);
  }
  return base::ok();
}

base::Status read_tables(const Remote& remote, ClusterState& cluster) {
  TRY_ASSIGN(auto rows, remote.query({"table", "list"}));
  for (auto& row : rows) {
    row.resize(7);
    const auto &name = row[0], &replicas = row[3], &state = row[4], &servers = row[6];
    if (state == "active")
      cluster.tables.push_back({name, std::strtoul(replicas.c_str(), nullptr, 10), absl::StrSplit(servers, ',')});
  }
  return base::ok();
}

base::Result<ClusterState> read_cluster(const Remote& remote, const std::string& name, const State& state) {
  ClusterState cluster;
  if (state.own_ensemble) {
    if (std::ranges::none_of(state.hosts, [](const HostState& host) { return host.runs(kZooKeeperUnit); }))
      return base::fail(base::Code::unavailable, "no ZooKeeper server is running");
    TRY_ASSIGN(const auto members, remote.ensemble());
    for (const auto& member : members) cluster.ensemble.insert(member.first);
  }
  const auto format = remote.query({"cat", "/" + name + "/format"});
  if (!format && format.error().code == base::Code::not_found) return cluster;
  if (!format) return base::fail(format.error());
  for (const auto& line : *format)
    if (line[0].starts_with("cluster: ")) cluster.uuid = line[0].substr(line[0].find(' ') + 1);
  cluster.has_format_7 = std::ranges::any_of(*format, [](const auto& line) {
    return line[0].starts_with("format: ") &&
           model::parse_number(line[0].substr(line[0].find(' ') + 1)).value_or(0) >= 7;
  });
  TRY(read_servers(remote, cluster));
  TRY(read_tables(remote, cluster));
  return cluster;
}

// Whether the cluster still has a part of a removed host. Otherwise the host is never contacted again.
bool is_leaving(const Remote& remote, const State& state, const HostState& host) {
  const auto& cluster = state.cluster;
  if (state.is_live(host) || cluster.ensemble.contains(host.number)) return true;
  for (const auto& id : {host.partd(), host.mdserver()})
    if (cluster.known.contains(id) && !cluster.retired.contains(id)) return true;
  for (const auto& table : cluster.tables)
    if (table.metadata_servers.contains(host.mdserver())) return true;
  return cluster.known.contains(host.partd()) && !remote.query({"node", "drain", host.partd(), "--dry-run"});
}

void find_leaving(const Remote& remote, const setup::Plan& plan, State& state) {
  for (const auto& planned : plan.hosts) {
    auto host = planned_host(plan, planned);
    if (!planned.removed || !is_leaving(remote, state, host)) continue;
    if (std::ranges::count(state.hosts, host.address, &HostState::address) == 0) probe(remote, plan, host);
    // The address may belong to another machine, or another cluster, by now.
    const bool ours = host.has_data() ? host.facts.has("cluster", state.cluster.uuid)
                                      : host.facts.has("enabled", "partd@" + host.partd());
    if (!ours) host.facts = {};
    if (!ours && host.unreachable.empty()) host.unreachable = "its address has been reused";
    state.leaving.push_back(std::move(host));
  }
}

void compare_files(const Payload& payload, const State& state, HostState& host) {
  for (const auto& [name, text] : payload.files_for(host.number, state))
    if (!host.facts.has("file", content_hash(text) + " " + name)) host.changed_files.insert(name);
}

base::Status check_is_this_machine(const HostState& host) {
  TRY_ASSIGN(const auto name, daemon::read_text("/proc/sys/kernel/hostname", 256));
  if (!host.unreachable.empty() || host.facts.one("hostname") + "\n" == name) return base::ok();
  return base::fail(base::Code::usage,
                    "a file:// cluster can be managed only on its host; run this as root on " + host.address);
}

}  // namespace

base::Result<State> survey(const Remote& remote, const Payload& payload) {
  const auto& plan = payload.plan;
  State state{.own_ensemble = plan.own_ensemble,
              .has_backup_host = !plan.backup.empty(),
              .package_hash = payload.package_hash,
              .package_architecture = payload.package_architecture};
  for (const auto& planned : plan.current_hosts()) {
    auto& host = state.hosts.emplace_back(planned_host(plan, planned));
    for (const auto& unit : host.units) host.ports[unit] = ports_of(payload, host.number, unit);
    probe(remote, plan, host);
  }
  if (!plan.uses_zookeeper()) TRY(check_is_this_machine(state.hosts.front()));
  const auto table = payload.setting(state.hosts.front().number, "respgate", "table");
  if (plan.resp) state.resp_table = table.empty() ? "resp" : table[0];
  const auto cluster = read_cluster(remote, plan.cluster, state);
  if (!cluster && cluster.error().code != base::Code::unavailable) return base::fail(cluster.error());
  state.cluster = cluster ? *cluster : ClusterState{.unreachable = cluster.error().text};
  find_leaving(remote, plan, state);
  for (auto& host : state.hosts) compare_files(payload, state, host);
  for (auto& host : state.leaving)
    if (state.keeps_role(host)) compare_files(payload, state, host);
  return state;
}

}  // namespace cantle::deploy
