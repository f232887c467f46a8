#include "cmd/zkctl-site/deploy/logic/steps.h"

#include <algorithm>
#include <utility>

#include "cmd/zkctl-site/deploy/logic/host_steps.h"
#include "cmd/zkctl-site/deploy/logic/recovery.h"

namespace cantle::deploy {
namespace {

void leave_ensemble(const State& state, StepList& list, const HostState& host) {
  const auto& members = state.cluster.ensemble;
  if (!members.contains(host.number)) return;
  const auto member = std::ranges::find_if(state.hosts, [&](const HostState& h) { return members.contains(h.number); });
  list.on(member == state.hosts.end() ? state.hosts.front() : *member, "remove-zookeeper-member",
          {std::to_string(host.number)});
}

void place_map(const State& state, StepList& list, const TableState& table) {
  auto members = table.metadata_servers;
  Words running;
  for (const auto& host : state.leaving) {
    if (members.erase(host.mdserver()) == 0) continue;
    if (state.cluster.live.contains(host.mdserver()))
      running.push_back(host.mdserver());
    else
      list.zkctl({"md", "leave", table.name, host.mdserver()});
  }
  for (const auto& host : state.hosts)
    if (host.metadata && members.size() < kCopies && members.insert(host.mdserver()).second)
      list.zkctl({"md", "join", table.name, host.mdserver()});
  for (const auto& server : running) list.zkctl({"md", "leave", table.name, server});
}

void stop_partd(StepList& list, const HostState& host, const std::string& id) {
  list.on(host, "disable", {"partd@" + id, "replpush@" + id});
  list.zkctl({"wait", "node:" + id + ":gone"});
}

// All are marked before any is awaited, so that no replica moves twice. Lost ones come first.
void drain_servers(const State& state, StepList& list) {
  Words lost, running;
  const auto add = [&](const HostState& host, const std::string& id) {
    const bool lost_disk = host.facts.has("missing", id);
    if (lost_disk) stop_partd(list, host, id);
    if (state.cluster.known.contains(id))
      (state.cluster.live.contains(id) && !lost_disk ? running : lost).push_back(id);
  };
  for (const auto* hosts : {&state.hosts, &state.leaving})
    for (const auto& host : *hosts)
      for (const auto& id : host.leaving_partds) add(host, id);
  for (const auto& host : state.leaving)
    for (const auto& id : host.partds) add(host, id);
  for (const auto& id : lost.size() > 1 ? lost : Words()) list.zkctl({"node", "drain", id, "--force", "--no-wait"});
  for (const auto& id : lost.size() + running.size() > 1 ? running : Words())
    list.zkctl({"node", "drain", id, "--no-wait"});
  for (const auto& id : lost) list.zkctl({"node", "drain", id, "--force"});
  for (const auto& id : running) list.zkctl({"node", "drain", id});
}

// They stay listed, so that they get no replicas if they return.
void mark_servers_dead(const State& state, StepList& list, const Words& ids) {
  for (const auto& id : ids)
    if (state.cluster.known.contains(id)) list.zkctl({"node", "dead", id});
}

void retire_host(const State& state, StepList& list, const HostState& host) {
  if (host.is_healthy(kZooKeeperUnit)) leave_ensemble(state, list, host);
  if (host.unreachable.empty()) list.on(host, "retire");
  Words wait{"wait"};
  for (const auto& id : host.servers()) wait.push_back("node:" + id + ":gone");
  if (state.is_live(host)) list.zkctl(std::move(wait));
  mark_servers_dead(state, list, host.servers());
}

// The steps that add and remove ZooKeeper members, map copies and servers.
// Starts or changes ZooKeeper's members. Those of leaving hosts that still run stay until retire_servers().
void form_ensemble(const State& state, StepList& list) {
  const bool is_new = !state.cluster.unreachable.empty();
  const auto stays = [&](const HostState& host) {
    return state.cluster.ensemble.contains(host.number) && host.number != state.reset_zookeeper;
  };
  for (const auto& host : state.hosts) {
    if (!(is_new || stays(host)) || !list.start(host, is_zookeeper, "start") || is_new) continue;
    list.on(host, "await-zookeeper");
    list.blame(host);
  }
  if (is_new) return;
  // A dead member leaves first, because it only raises the majority and its successor may have its address.
  for (const auto& host : state.leaving)
    if (!host.is_healthy(kZooKeeperUnit)) leave_ensemble(state, list, host);
  for (const auto& host : state.hosts)
    if (host.number == state.reset_zookeeper) leave_ensemble(state, list, host);
  for (const auto& host : state.hosts) {
    if (!host.metadata || stays(host)) continue;
    list.on(host, "join-zookeeper");
    list.blame(host);
  }
}

// Moves maps and replicas off the leaving servers.
void move_data(const State& state, StepList& list) {
  for (const auto& table : state.cluster.tables) place_map(state, list, table);
  drain_servers(state, list);
}

void retire_servers(const State& state, StepList& list) {
  for (const auto& host : state.hosts) {
    for (const auto& id : host.leaving_partds)
      if (!host.facts.has("missing", id)) stop_partd(list, host, id);
    mark_servers_dead(state, list, host.leaving_partds);
  }
  for (const auto& host : state.leaving) retire_host(state, list, host);
  if (std::ranges::any_of(state.leaving, [&](const HostState& host) { return state.keeps_role(host); }))
    for (const auto& host : state.hosts) list.on(host, "revoke-roles");
}

class Planner {
 public:
  explicit Planner(const State& state) : state_(state), cluster_(state.cluster), list_(state) {}

  std::vector<Step> plan() && {
    record_start();
    for (const auto& host : state_.hosts) install_software(host);
    for (const auto& host : state_.hosts)
      if (needs_files_first(host)) repair(host);
    for (const auto& host : state_.hosts)
      if (!needs_files_first(host)) reload(host);
    for (const auto& host : state_.leaving) list_.install_files(host, files_of(host, false), false);
    if (!cluster_.unreachable.empty() && state_.has_established_host()) {
      revive_ensemble();
      return std::move(list_.steps);
    }
    if (state_.own_ensemble) form_ensemble(state_, list_);
    create_cluster();
    start_servers();
    move_data(state_, list_);
    start_clients();
    retire_servers(state_, list_);
    auto hosts = state_.hosts;
    std::stable_partition(hosts.begin(), hosts.end(), [this](const HostState& host) { return is_suspect(host); });
    for (const auto& host : hosts) update(host);
    list_.steps.empty() ? finish() : list_.zkctl({"roles", "status"});
    return std::move(list_.steps);
  }

 private:
  // Its servers cannot start with the files that it has, or it has none.
  bool needs_files_first(const HostState& host) const {
    return !state_.is_established(host) || !host.broken(is_server).empty() || !host.broken(is_zookeeper).empty() ||
           std::ranges::count(host.stopped(is_server), "mdserver@" + host.mdserver()) > 0;
  }

  bool is_serving(const HostState& host) const {
    const bool unregistered = host.runs("mdserver@" + host.mdserver()) && !cluster_.live.contains(host.mdserver());
    return host.stopped(is_server).empty() && !unregistered &&
           std::ranges::all_of(host.partds, [this](const std::string& id) { return cluster_.live.contains(id); });
  }

  bool is_suspect(const HostState& host) const {
    return host.facts.has("pending", "trial") || needs_files_first(host) || !is_serving(host) ||
           !host.broken(is_client).empty() || host.facts.has("closed", "zookeeper");
  }

  static Words files_of(const HostState& host, bool need_restart) {
    Words files;
    for (const auto& file : host.changed_files)
      if (host.part_using(file).empty() != need_restart) files.push_back(file);
    return files;
  }

  std::set<std::string> parts_to_restart(const HostState& host) const {
    if (state_.migrates(host)) return {};
    auto parts = host.outdated_parts();
    if (state_.needs_package(host) && std::ranges::any_of(host.facts.all("running"), is_server)) parts.insert("cantle");
    if (host.has_old_certificates() && state_.skipped.empty()) parts.insert("zookeeper");
    return parts;
  }

  void record(std::set<std::string> skipped) {
    for (const auto& host : state_.skipped) skipped.insert(host.address);
    if (skipped != cluster_.skipped || cluster_.revision != state_.revisions.current())
      list_.local("record-revision", {skipped.begin(), skipped.end()});
  }

  // A host that was skipped earlier stays listed until the end.
  void record_start() {
    if (!cluster_.uuid.empty()) record(cluster_.skipped);
  }

  // A working host gets the package just before its restart, so that a bad package stops at the first host.
  void install_software(const HostState& host) {
    if (state_.needs_package(host) && needs_files_first(host)) list_.on(host, "install-package");
    list_.install_zookeeper(host);
  }

  // Whatever works on the host keeps running until its turn in update().
  void repair(const HostState& host) {
    list_.install_files(host, {host.changed_files.begin(), host.changed_files.end()}, state_.is_established(host));
    list_.stop_broken(host);
  }

  // Roles and certificates go to all hosts before any restart, because new servers need them.
  void reload(const HostState& host) {
    const auto files = files_of(host, false);
    // A server need not be ready while its peers are down.
    const bool testable =
        !files.empty() && !is_suspect(host) && state_.leaving.empty() &&
        std::ranges::none_of(state_.hosts, [this](const HostState& other) { return is_suspect(other); });
    list_.install_files(host, files, testable);
    if (!testable) return;
    list_.await_servers(host);
    list_.confirm_files(host);
  }

  // Servers without data stay down, because together they could form a second, empty ensemble.
  void revive_ensemble() {
    for (const auto& host : state_.leaving) list_.stop_broken(host);
    for (const auto* hosts : {&state_.hosts, &state_.leaving})
      for (const auto& host : *hosts)
        if (host.facts.has("installed", "zookeeper-data") && host.number != state_.reset_zookeeper)
          list_.start(host, is_zookeeper, "start");
    // A server that works but is out of reach may have expired certificates, or may not know a new CA.
    for (const auto& host : state_.hosts)
      if (host.is_healthy(kZooKeeperUnit) && host.has_old_certificates()) list_.on(host, "load-zookeeper-certificates");
    list_.zkctl({"cat", "format"});
    for (const auto& host : state_.hosts) list_.blame(host);
  }

  void create_cluster() {
    const auto host = std::ranges::find_if(state_.hosts, [&](const HostState& h) { return state_.migrates(h); });
    if (host != state_.hosts.end())
      list_.on(*host, "migrate-to-zookeeper");
    else if (cluster_.uuid.empty())
      list_.zkctl({"init", "--if-missing"});
  }

  // A server may become ready only once its peers run.
  void start_servers() {
    for (const auto& host : state_.hosts) list_.start(host, is_server, "launch");
    std::set<size_t> restarted;
    for (const auto& host : state_.hosts)
      if (list_.restart_unregistered(host)) restarted.insert(host.number);
    for (const auto& host : state_.hosts)
      if (list_.start(host, is_server, "start") || restarted.contains(host.number)) list_.await_servers(host);
  }

  void create_resp_table() { list_.zkctl({"table", "create", state_.resp_table, "--if-not-exists", "--redis"}); }

  void start_clients() {
    // Running gateways without a table mean that it was dropped, perhaps to be restored.
    if (!state_.resp_table.empty() && !state_.any_host("running", "respgate") &&
        std::ranges::count(cluster_.tables, state_.resp_table, &TableState::name) == 0)
      create_resp_table();
    for (const auto* hosts : {&state_.hosts, &state_.leaving})
      for (const auto& host : *hosts)
        for (const auto& unit : host.facts.all("enabled")) {
          const bool ours =
              std::ranges::count(state_.backup_units, unit) > 0 || host.facts.has("managed", unit + ".dropin");
          if (ours && is_client(unit) && std::ranges::count(host.units, unit) == 0) list_.on(host, "disable", {unit});
        }
    for (const auto& host : state_.hosts)
      if (!parts_to_restart(host).contains("cantle")) list_.start(host, is_client, "start");
  }

  void update(const HostState& host) {
    const auto parts = parts_to_restart(host);
    const bool has_files = needs_files_first(host);
    if (!has_files && state_.needs_package(host)) list_.on(host, "install-package");
    if (!parts.empty()) {
      list_.await_turn(host);
      if (const auto files = files_of(host, true); !has_files && !files.empty()) list_.install_files(host, files, true);
      list_.restart(host, parts);
      if (parts.contains("cantle")) list_.start(host, is_client, "start");
    } else if (host.facts.has("pending", "trial")) {
      list_.await_servers(host);
    }
    list_.confirm_files(host);
  }

  // One thing at a time, once every host that was not skipped has its files.
  void finish() {
    record({});
    if (!list_.steps.empty() || !state_.skipped.empty()) return;
    if (state_.own_ensemble && !cluster_.ensemble_closed) return list_.local("close-ensemble");
    if (!state_.allow_downtime && !rolling_downtime_reason(state_).empty()) return;
    for (const auto& host : state_.hosts) {
      if (!cluster_.misbound_members.contains(host.number)) continue;
      list_.await_turn(host);
      list_.on(host, "bind-zookeeper");
    }
    if (state_.old_passwords || state_.old_ca) return list_.local("rotate-secrets");
    if (state_.tls_stage < state_.tls_goal())
      list_.local("zookeeper-tls-stage", {std::to_string(state_.tls_stage + 1)});
  }

  const State& state_;
  const ClusterState& cluster_;
  StepList list_;
};

}  // namespace

std::string Step::text() const {
  auto line = action;
  for (const auto& word : arguments) line.append(" ").append(word);
  return line;
}

std::vector<Step> plan_steps(const State& state) {
  if (state.needs_rebuild()) return plan_rebuild(state);
  const bool is_new = state.cluster.known.empty() && std::ranges::none_of(state.hosts, &HostState::has_data);
  if (is_new && state.any_host("installed", "backups")) return {{0, "rename-backup-jobs"}};
  return Planner(state).plan();
}

std::string rolling_downtime_reason(const State& state) {
  if (state.hosts.size() + state.skipped.size() < kCopies)
    return "a cluster of fewer than three hosts is unavailable while one restarts";
  for (const auto& table : state.cluster.tables)
    if (table.replicas < kCopies)
      return "table " + table.name + " has fewer than three replicas, so it loses its majority while a host restarts";
  return "";
}

std::string downtime_reason(const State& state, const std::vector<Step>& steps) {
  const auto count = [&](const std::string& action) { return std::ranges::count(steps, action, &Step::action); };
  if (count("migrate-to-zookeeper") > 0) return "moving the coordination data to ZooKeeper stops the servers";
  const bool all = count("restart") >= std::ranges::count_if(state.hosts, &HostState::has_data);
  const bool few_hosts = state.hosts.size() + state.skipped.size() < kCopies;
  return count("restart") > 0 && (all || few_hosts) ? rolling_downtime_reason(state) : "";
}

}  // namespace cantle::deploy
