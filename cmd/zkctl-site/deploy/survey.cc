#include "cmd/zkctl-site/deploy/survey.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_split.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <utility>

#include "cmd/zkctl-site/deploy/logic/storage.h"
#include "cmd/zkctl-site/setup/ensemble.h"
#include "cmd/zkctl-site/setup/instances.h"
#include "lib/common/base/bytes.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/model/series.h"
#include "lib/control/model/site_record.h"

namespace cantle::deploy {
namespace {

namespace setup = zkctl::setup;

int64_t unix_ms() { return std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1); }

HostState planned_host(const setup::Plan& plan, const setup::Host& host) {
  HostState state{
      .address = host.address, .number = host.number, .metadata = host.metadata, .units = plan.unit_names(host)};
  for (const auto& server : host.layout.servers) {
    state.disks[server.id(host.number)] = server.disk;
    (server.removed ? state.leaving_partds : state.partds).push_back(server.id(host.number));
  }
  return state;
}

Words ports_of(const Payload& payload, size_t host, const std::string& unit) {
  Words ports;
  if (unit == kZooKeeperUnit)
    for (const auto port : {setup::kPortZooKeeper, setup::kPortZooKeeperLoopback, setup::kPortZooKeeperQuorum,
                            setup::kPortZooKeeperElection})
      ports.push_back(std::to_string(port));
  const auto& config = payload.host_files.at(host).at("cantle.conf");
  for (const auto& [name, addresses] : setup::unit_addresses(payload.plan.hosts[host - 1], config, unit))
    for (const auto& address : addresses)
      if (name != "advertise") ports.push_back(address.substr(address.rfind(':') + 1));
  return ports;
}

Words backup_units(const setup::Plan& plan) {
  if (plan.backup.empty()) return {};
  return {"partc-backup@daily" + plan.job_suffix() + ".timer", "partc-archive@log" + plan.job_suffix()};
}

void add_settings(const Payload& payload, HostState& host) {
  const auto& plan = payload.plan;
  auto files = payload.host_files.at(host.number);
  host.needed_paths = payload.needed_paths.at(host.number);
  for (const auto& unit : host.units) host.ports[unit] = ports_of(payload, host.number, unit);
  host.other_directories = setup::config_values(files["cantle.conf"], "partd", "index-dir");
  std::erase(host.other_directories, "");
  for (const char* job : {"daily", "log"})
    if (host.address == plan.backup)
      host.other_directories.push_back("/var/lib/cantle-backup/" + (job + plan.job_suffix()));
  host.waits_for_address = files.contains("zoo.sh");
  host.zookeeper_address = absl::AsciiStrToLower(absl::StripAsciiWhitespace(files[setup::kZooKeeperAddressFile]));
}

// A single host has no peer that could say where its name leads.
void resolve_here(const Remote& remote, HostState& host) {
  if (!host.waits_for_address || !host.facts.has("loopback", host.address)) return;
  const auto result = run_process({"getent", "ahosts", host.address}, "", remote.timeout);
  const Words lines = absl::StrSplit(result ? result->output : "", '\n', absl::SkipEmpty());
  for (const auto& line : lines) host.addresses_here.push_back(line.substr(0, line.find(' ')));
}

void probe(const Remote& remote, const setup::Plan& plan, HostState& host, Remote::Variables data) {
  data.insert({{"needed_paths", host.needed_paths}, {"backup_jobs", {}}, {"storage_paths", storage_paths(host)}});
  for (const auto& peer : plan.current_hosts()) data["peers"].push_back(peer.address);
  if (host.address == plan.backup) data["backup_jobs"] = {"daily" + plan.job_suffix(), "log" + plan.job_suffix()};
  auto units = host.units;
  std::ranges::copy(backup_units(plan), std::back_inserter(units));
  const auto before = unix_ms();
  const auto output = remote.call(plan.hosts[host.number - 1], "probe", units, data);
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

base::Status read_record(const Remote& remote, ClusterState& cluster) {
  TRY_ASSIGN(const auto rows, remote.query({"cat", kSiteRecordPath}));
  std::string text;
  for (const auto& row : rows) text += row[0] + "\n";
  const auto record = coord::Lines::parse(text);
  cluster.revision = Revision::parse(record.get(kRevisionKey));
  cluster.skipped = absl::StrSplit(record.get(kSkippedKey), ',', absl::SkipEmpty());
  cluster.ensemble_closed = record.has_word(kClosedWord);
  return base::ok();
}

base::Result<ClusterState> read_cluster(const Remote& remote, const setup::Plan& plan, const State& state) {
  const auto& name = plan.cluster;
  ClusterState cluster;
  if (state.own_ensemble) {
    if (!state.any_host("running", kZooKeeperUnit) && state.skipped.empty())
      return base::fail(base::Code::unavailable, "no ZooKeeper server is running");
    TRY_ASSIGN(const auto members, remote.ensemble());
    for (const auto& [number, line] : members) {
      cluster.ensemble.insert(number);
      if (setup::is_misbound(plan, line)) cluster.misbound_members.insert(number);
    }
  }
  const auto format = remote.query({"cat", "/" + name + "/format"});
  if (!format && format.error().code == base::Code::not_found) return cluster;
  if (!format) return base::fail(format.error());
  std::string text;
  for (const auto& line : *format) text += line[0] + "\n";
  TRY_ASSIGN(const auto parsed, coord::parse_format(text));
  cluster.uuid = to_string(parsed.cluster);
  cluster.format = parsed.format;
  TRY(read_record(remote, cluster));
  TRY(read_servers(remote, cluster));
  TRY(read_tables(remote, cluster));
  return cluster;
}

bool is_in_cluster(const Remote& remote, const ClusterState& cluster, const std::string& id) {
  if (cluster.live.contains(id) || (cluster.known.contains(id) && !cluster.retired.contains(id))) return true;
  for (const auto& table : cluster.tables)
    if (table.metadata_servers.contains(id)) return true;
  return id.starts_with('p') && cluster.known.contains(id) && !remote.query({"node", "drain", id, "--dry-run"});
}

// Whether the cluster may still have a part of a removed host. Otherwise the host is never contacted again.
bool is_leaving(const Remote& remote, const State& state, const HostState& host) {
  if (!state.cluster.unreachable.empty())
    return state.own_ensemble && !state.any_host("pending", "rebuild") &&
           (state.any_host("member", std::to_string(host.number)) ||
            (state.old_passwords && !state.any_host("installed", "zookeeper-data")));
  return state.cluster.ensemble.contains(host.number) ||
         std::ranges::any_of(host.servers(), [&](const auto& id) { return is_in_cluster(remote, state.cluster, id); });
}

void find_leaving(const Remote& remote, const setup::Plan& plan, State& state) {
  for (const auto& planned : plan.hosts) {
    auto host = planned_host(plan, planned);
    if (!planned.removed || !is_leaving(remote, state, host)) continue;
    if (std::ranges::count(plan.current_hosts(), host.address, &setup::Host::address) == 0)
      probe(remote, plan, host, {});
    // The address may belong to another machine, or another cluster, by now.
    const bool ours = host.has_data() && !state.cluster.uuid.empty()
                          ? host.facts.has("cluster", state.cluster.uuid)
                          : host.facts.has("enabled", "partd@" + host.partds[0]);
    if (!ours) host.facts = {};
    if (!ours && host.unreachable.empty()) host.unreachable = "its address has been reused";
    state.leaving.push_back(std::move(host));
  }
  for (auto* hosts : {&state.hosts, &state.leaving})
    for (auto& host : *hosts)
      std::erase_if(host.leaving_partds, [&](const std::string& id) {
        return !host.facts.has("enabled", "partd@" + id) && !is_in_cluster(remote, state.cluster, id);
      });
}

void compare_files(const Payload& payload, const State& state, HostState& host) {
  const auto files = payload.files_for(host.number, state);
  for (const auto& [name, text] : files)
    if (!host.facts.has("file", base::sha256_hex(text) + " " + name)) host.changed_files.insert(name);
  if (!payload.host_files.contains(host.number)) return;
  for (const auto& name : host.facts.all("managed")) {
    const auto unit = name.substr(0, name.rfind(setup::kDropInSuffix));
    const bool of_leaving_unit = host.facts.has("enabled", unit) && std::ranges::count(host.units, unit) == 0;
    if (!files.contains(name) && !of_leaving_unit) host.changed_files.insert(name);
  }
}

base::Status check_is_this_machine(const HostState& host) {
  TRY_ASSIGN(const auto name, daemon::read_text("/proc/sys/kernel/hostname", 256));
  if (!host.unreachable.empty() || host.facts.one("hostname") + "\n" == name) return base::ok();
  return base::fail(base::Code::usage,
                    "a file:// cluster can be managed only on its host; run this as root on " + host.address);
}

}  // namespace

base::Result<State> survey(const Remote& remote, const Payload& payload, const SurveyOptions& options,
                           std::set<size_t>& claimed) {
  const auto& plan = payload.plan;
  State state{.own_ensemble = plan.own_ensemble,
              .backup_units = backup_units(plan),
              .package_hash = payload.package_hash,
              .package_architecture = payload.package_architecture,
              .revisions = payload.revisions,
              .old_passwords = payload.old_passwords,
              .old_ca = payload.old_ca,
              .package_mib = payload.package_mib};
  state.tls_stage = plan.coord.starts_with("zks://") && !plan.own_ensemble ? kTlsRequired : plan.tls_stage;
  state.package_lacks_tls = !payload.package_control.contains("cantle-zookeeper-tls");
  for (const auto& planned : plan.current_hosts()) {
    const bool skip = options.skip.contains(planned.number);
    auto& host = (skip ? state.skipped : state.hosts).emplace_back(planned_host(plan, planned));
    if (skip) continue;
    add_settings(payload, host);
    probe(remote, plan, host,
          {{"claim", {options.claim}},
           {"package_hash", {payload.package_hash}},
           {"package_control", {payload.package_control}}});
    if (host.facts.has("claimed", "lease")) claimed.insert(host.number);
    if (const auto holder = host.facts.one("leased"); !holder.empty())
      return base::fail(base::Code::conflict, "another deploy is running: " + host.address + " is reserved for " +
                                                  holder + "; wait, or pass --force if it was killed");
  }
  if (plan.current_hosts().size() == 1) resolve_here(remote, state.hosts.front());
  if (!plan.uses_zookeeper()) TRY(check_is_this_machine(state.hosts.front()));
  const auto table = setup::config_values(payload.host_files.begin()->second.at("cantle.conf"), "respgate", "table");
  if (plan.resp) state.resp_table = table.empty() ? "resp" : table[0];
  const auto cluster = read_cluster(remote, plan, state);
  if (!cluster && cluster.error().code != base::Code::unavailable) return base::fail(cluster.error());
  state.cluster = cluster ? *cluster : ClusterState{.unreachable = cluster.error().text};
  find_leaving(remote, plan, state);
  for (auto& host : state.hosts) compare_files(payload, state, host);
  for (auto& host : state.leaving)
    if (state.keeps_role(host)) compare_files(payload, state, host);
  return state;
}

}  // namespace cantle::deploy
