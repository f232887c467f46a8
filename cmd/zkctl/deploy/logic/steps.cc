#include "cmd/zkctl/deploy/logic/steps.h"

#include <algorithm>
#include <utility>

namespace cantle::deploy {
namespace {

constexpr size_t kCopies = 3;  // the fewest that keep a majority when one is down

bool is_server(const std::string& unit) {
  return unit.starts_with("mdserver@") || unit.starts_with("partd@") || unit.starts_with("replpush@");
}
bool is_zookeeper(const std::string& unit) { return unit == kZooKeeperUnit; }
bool is_client(const std::string& unit) { return !is_server(unit) && !is_zookeeper(unit); }

// The markers that make a later run restart what still has the old files.
Words restart_markers(const HostState& host) {
  std::set<std::string> markers;
  const auto daemon = [](const std::string& unit) { return !is_zookeeper(unit) && !unit.ends_with(".timer"); };
  for (const auto& file : host.changed_files) {
    if ((file == "zoo.cfg" || file.ends_with(".service")) && host.runs(kZooKeeperUnit)) markers.insert("zookeeper");
    if ((file == "cantle.conf" || file == "zk.auth" || file.ends_with(".env")) &&
        std::ranges::any_of(host.facts.all("running"), daemon))
      markers.insert("cantle");
  }
  return {markers.begin(), markers.end()};
}

class Planner {
 public:
  explicit Planner(const State& state) : state_(state), cluster_(state.cluster) {}

  std::vector<Step> plan() && {
    for (const auto& host : state_.hosts) install_software(host);
    for (const auto* hosts : {&state_.hosts, &state_.leaving})
      for (const auto& host : *hosts) install_files(host);
    const auto established = [&](const HostState& host) { return host.has_data() && !state_.migrates(host); };
    if (!cluster_.unreachable.empty() && std::ranges::any_of(state_.hosts, established)) {
      revive_ensemble();
      return std::move(steps_);
    }
    if (state_.own_ensemble) form_ensemble();
    create_cluster();
    start_servers();
    for (const auto& table : cluster_.tables) place_map(table);
    for (const auto& host : state_.leaving) drain(host);
    start_clients();
    for (const auto& host : state_.leaving) retire(host);
    if (std::ranges::any_of(state_.leaving, [&](const HostState& host) { return state_.keeps_role(host); }))
      for (const auto& host : state_.hosts) on(host, "revoke-roles");
    for (const auto& host : state_.hosts) restart(host);
    if (!steps_.empty()) zkctl({"roles", "status"});
    return std::move(steps_);
  }

 private:
  void on(const HostState& host, const char* action, Words arguments = {}) {
    steps_.push_back({host.number, action, std::move(arguments)});
  }
  void zkctl(Words arguments) { steps_.push_back({0, "zkctl", std::move(arguments)}); }

  bool needs_package(const HostState& host) const {
    return !state_.package_hash.empty() && !host.facts.has("package", state_.package_hash);
  }

  Words stopped(const HostState& host, bool (*kind)(const std::string&)) const {
    Words units;
    for (const auto& unit : host.units) {
      const bool up = host.facts.has("active", unit) && host.facts.has("enabled", unit) && !state_.migrates(host);
      if (kind(unit) && !up && !host.facts.has("masked", unit)) units.push_back(unit);
    }
    return units;
  }

  bool start(const HostState& host, bool (*kind)(const std::string&), const char* action) {
    const auto units = stopped(host, kind);
    if (!units.empty()) on(host, action, units);
    return !units.empty();
  }

  // A working host gets the package just before its restart, so that a bad package stops at the first host.
  bool is_working(const HostState& host) const {
    return stopped(host, is_server).empty() && stopped(host, is_client).empty();
  }

  void install_software(const HostState& host) {
    if (needs_package(host) && !is_working(host)) on(host, "install-package");
    if (state_.own_ensemble && host.metadata && !host.facts.has("installed", "zookeeper"))
      on(host, "install-zookeeper");
  }

  void install_files(const HostState& host) {
    if (const auto markers = restart_markers(host); !markers.empty()) on(host, "schedule-restart", markers);
    if (!host.changed_files.empty() || host.facts.has("pending", "reload"))
      on(host, "install-files", {host.changed_files.begin(), host.changed_files.end()});
  }

  // Servers without data stay down, because together they could form a second, empty ensemble.
  void revive_ensemble() {
    for (const auto& host : state_.hosts)
      if (host.facts.has("installed", "zookeeper-data")) start(host, is_zookeeper, "start");
    zkctl({"cat", "format"});
  }

  void form_ensemble() {
    const bool is_new = !cluster_.unreachable.empty();
    for (const auto& host : state_.hosts)
      if (is_new || cluster_.ensemble.contains(host.number)) start(host, is_zookeeper, "start");
    if (is_new) return;
    // A dead member leaves first, because it only raises the majority and its successor may have its address.
    for (const auto& host : state_.leaving)
      if (!host.runs(kZooKeeperUnit)) leave_ensemble(host);
    for (const auto& host : state_.hosts)
      if (host.metadata && !cluster_.ensemble.contains(host.number)) on(host, "join-zookeeper");
  }

  void leave_ensemble(const HostState& host) {
    if (!cluster_.ensemble.contains(host.number)) return;
    const auto member =
        std::ranges::find_if(state_.hosts, [&](const HostState& h) { return cluster_.ensemble.contains(h.number); });
    on(member == state_.hosts.end() ? state_.hosts.front() : *member, "remove-zookeeper-member",
       {std::to_string(host.number)});
  }

  void create_cluster() {
    const auto host = std::ranges::find_if(state_.hosts, [&](const HostState& h) { return state_.migrates(h); });
    if (host != state_.hosts.end())
      on(*host, "migrate-to-zookeeper");
    else if (cluster_.uuid.empty())
      zkctl({"init", "--if-missing"});
  }

  void await_servers(const HostState& host) {
    Words wait{"wait", "node:" + host.partd() + ":ready"};
    if (host.metadata) wait.push_back("md:" + host.mdserver() + ":current");
    zkctl(std::move(wait));
  }

  // A server may become ready only once its peers run.
  void start_servers() {
    for (const auto& host : state_.hosts) start(host, is_server, "launch");
    for (const auto& host : state_.hosts)
      if (start(host, is_server, "start")) await_servers(host);
  }

  void place_map(const TableState& table) {
    auto members = table.metadata_servers;
    Words running;
    for (const auto& host : state_.leaving) {
      if (members.erase(host.mdserver()) == 0) continue;
      if (cluster_.live.contains(host.mdserver()))
        running.push_back(host.mdserver());
      else
        zkctl({"md", "leave", table.name, host.mdserver()});
    }
    for (const auto& host : state_.hosts)
      if (host.metadata && members.size() < kCopies && members.insert(host.mdserver()).second)
        zkctl({"md", "join", table.name, host.mdserver()});
    for (const auto& server : running) zkctl({"md", "leave", table.name, server});
  }

  void drain(const HostState& host) {
    if (!cluster_.known.contains(host.partd())) return;
    Words command{"node", "drain", host.partd()};
    if (!cluster_.live.contains(host.partd())) command.emplace_back("--force");
    zkctl(std::move(command));
  }

  void start_clients() {
    const auto serves_redis = [](const HostState& host) { return host.runs("respgate"); };
    // Running gateways without a table mean that it was dropped, perhaps to be restored.
    if (!state_.resp_table.empty() && std::ranges::none_of(state_.hosts, serves_redis) &&
        std::ranges::count(cluster_.tables, state_.resp_table, &TableState::name) == 0)
      zkctl({"table", "create", state_.resp_table, "--if-not-exists", "--replication=quorum", "--keyspace=hash",
             state_.hosts.size() < kCopies ? "--replicas=1" : "--replicas=3",
             cluster_.has_format_7 ? "--option=redis_format=3" : "--option=redis_format=2"});
    for (const auto* hosts : {&state_.hosts, &state_.leaving})
      for (const auto& host : *hosts)
        for (const char* unit : {"partc-backup@daily.timer", "partc-archive@log"})
          if (state_.has_backup_host && host.facts.has("enabled", unit) && std::ranges::count(host.units, unit) == 0)
            on(host, "disable", {unit});
    for (const auto& host : state_.hosts) start(host, is_client, "start");
  }

  // The servers stay listed as dead, so that they get no replicas if the host returns.
  void retire(const HostState& host) {
    if (host.runs(kZooKeeperUnit)) leave_ensemble(host);
    if (host.unreachable.empty()) on(host, "retire");
    if (state_.is_live(host)) zkctl({"wait", "node:" + host.partd() + ":gone", "node:" + host.mdserver() + ":gone"});
    for (const auto& server : {host.mdserver(), host.partd()})
      if (cluster_.known.contains(server)) zkctl({"node", "dead", server});
  }

  void restart(const HostState& host) {
    if (state_.migrates(host)) return;
    const auto markers = restart_markers(host);
    std::set<std::string> parts(markers.begin(), markers.end());
    for (const char* part : {"cantle", "zookeeper"})
      if (host.facts.has("pending", part)) parts.insert(part);
    if (needs_package(host) && std::ranges::any_of(host.facts.all("running"), is_server)) parts.insert("cantle");
    if (parts.empty()) return;
    if (needs_package(host) && is_working(host)) on(host, "install-package");
    if (!state_.allow_downtime) zkctl({"wait", "--can-stop", host.address});
    on(host, "restart", {parts.begin(), parts.end()});
    await_servers(host);
  }

  const State& state_;
  const ClusterState& cluster_;
  std::vector<Step> steps_;
};

}  // namespace

std::string Step::text() const {
  auto line = action;
  for (const auto& word : arguments) line.append(" ").append(word);
  return line;
}

std::vector<Step> plan_steps(const State& state) { return Planner(state).plan(); }

std::string downtime_reason(const State& state, const std::vector<Step>& steps) {
  const auto has = [&](const std::string& action) { return std::ranges::count(steps, action, &Step::action) > 0; };
  if (has("migrate-to-zookeeper")) return "moving the coordination data to ZooKeeper stops the servers";
  if (!has("restart")) return "";
  if (state.hosts.size() < kCopies) return "a cluster of fewer than three hosts is unavailable while one restarts";
  const auto restarts = [](const Step& step) { return step.action == "restart"; };
  const size_t serving = std::ranges::count_if(state.hosts, &HostState::has_data);
  if (static_cast<size_t>(std::ranges::count_if(steps, restarts)) < serving) return "";
  for (const auto& table : state.cluster.tables)
    if (table.replicas < kCopies)
      return "table " + table.name + " has fewer than three replicas, so it loses its majority while a host restarts";
  return "";
}

}  // namespace cantle::deploy
