#include "test/unit/zkctl/deploy_model.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace cantle::deploy {
namespace {

size_t host_of(const std::string& name) { return std::stoul(name.substr(name.find_first_of("0123456789"))); }
std::string instance_of(const std::string& unit) { return unit.substr(unit.find('@') + 1); }
std::string part_of(const std::string& unit) { return is_zookeeper(unit) ? "zookeeper" : "cantle"; }

template <class Members, class Test>
bool has_majority(const Members& members, Test test) {
  return 2 * static_cast<size_t>(std::ranges::count_if(members, test)) > members.size();
}

}  // namespace

ModelFiles ModelDirectory::files(const zkctl::setup::Host& host) const {
  auto all = edits;
  all["cantle.conf"] += " " + plan.coord + " " + plan.units(host.number - 1);
  all["zk-peers.auth"] = std::to_string(peer_secret);
  all["zk.tls"] = std::to_string(plan.tls_stage);
  if (!host.metadata) std::erase_if(all, [](const auto& file) { return file.first.starts_with('z'); });
  return all;
}

bool ModelDirectory::has_old_passwords() const {
  return next_password || plan.rotation_stages % 3 != 0 ||
         plan.revoked_hosts + plan.current_hosts().size() < plan.hosts.size();
}

void ModelDirectory::commit() {
  plan.assign_servers();
  const auto text = plan.text() + testing::PrintToString(edits);
  revisions.advance(std::to_string(std::hash<std::string>()(text)), plan.permanent_changes());
}

bool ModelHost::works(const std::string& unit) const {
  return up && running.contains(unit) && !hung.contains(unit) &&
         !running.at(unit).at(is_zookeeper(unit) ? "zoo.cfg" : "cantle.conf").starts_with("bad");
}

void ModelHost::start(const std::string& unit) {
  enabled.insert(unit);
  started.insert(part_of(unit));
  if (running.emplace(unit, files).second) hung.erase(unit);
}

void ModelHost::reboot() {
  up = true;
  running.clear();
  hung.clear();
  for (const auto& unit : enabled) running[unit] = files;
}

bool SiteModel::has_quorum(size_t without_host) const {
  return has_majority(cluster.ensemble,
                      [&](size_t n) { return n != without_host && hosts.at(n).works(kZooKeeperUnit); });
}

bool SiteModel::serves(size_t host) const {
  return has_quorum() && cluster.ensemble.contains(host) && hosts.at(host).works(kZooKeeperUnit);
}

bool SiteModel::is_live(const std::string& id, size_t without_host) const {
  const auto& host = hosts.at(host_of(id));
  return host_of(id) != without_host && host.data.contains(id) &&
         host.works((id[0] == 'm' ? "mdserver@" : "partd@") + id);
}

bool SiteModel::is_available(size_t without_host) const {
  const auto live = [&](const std::string& id) { return is_live(id, without_host); };
  return has_quorum(without_host) && !cluster.uuid.empty() &&
         (replicas.empty() || (has_majority(replicas, live) && has_majority(cluster.tables[0].metadata_servers, live)));
}

HostState SiteModel::probe(const ModelDirectory& directory, const zkctl::setup::Host& planned) {
  HostState state{planned.address, planned.number, planned.metadata, directory.plan.unit_names(planned)};
  const auto& host = hosts[planned.number];
  for (const auto& server : planned.layout.servers) {
    const auto id = server.id(planned.number);
    state.disks[id] = server.disk;
    const bool remains = (host.up && host.enabled.contains("partd@" + id)) ||
                         (cluster.known.contains(id) && !cluster.retired.contains(id));
    if (!server.removed || remains) (server.removed ? state.leaving_partds : state.partds).push_back(id);
  }
  if (!host.up || (planned.removed && host.enabled.empty() && host.data.empty())) state.unreachable = "no route";
  if (!state.unreachable.empty()) return state;
  auto& facts = state.facts.values;
  facts = {{"installed", {"systemd", "cantle", "zookeeper"}},
           {"hostname", {planned.address}},
           {"enabled", host.enabled},
           {"pending", host.pending},
           {"revision", {host.revision.text()}}};
  if (host.saved) facts["pending"].insert("trial");
  if (!host.data.empty()) facts["cluster"] = {"c1"};
  if (serves(planned.number)) facts["serving"] = {"zookeeper"};
  if (!host.members.empty()) facts["installed"].insert("zookeeper-data");
  for (const size_t member : host.members) facts["member"].insert(std::to_string(member));
  for (const auto& id : state.servers())
    if (!host.data.contains(id)) facts["missing"].insert(id);
  for (const auto& [unit, files] : host.running) {
    facts["running"].insert(unit);
    if (host.works(unit) || host.hung.contains(unit) || is_zookeeper(unit)) facts["active"].insert(unit);
    if (is_zookeeper(unit) && files.at("zk.tls") != "0")
      facts["certificates"] = {files.at("host.pem") == host.files.at("host.pem") ? "current" : "old"};
  }
  for (const auto& [name, text] : planned.removed ? ModelFiles() : directory.files(planned))
    if (!host.files.contains(name) || host.files.at(name) != text) state.changed_files.insert(name);
  return state;
}

State SiteModel::survey(const ModelDirectory& directory, const std::set<size_t>& skip) {
  State state{.own_ensemble = true, .revisions = directory.revisions, .old_passwords = directory.has_old_passwords()};
  state.cluster = !has_quorum()          ? ClusterState{.unreachable = "down"}
                  : cluster.uuid.empty() ? ClusterState{.ensemble = cluster.ensemble}
                                         : cluster;
  state.tls_stage = directory.plan.tls_stage;
  for (const size_t member : state.cluster.ensemble)
    if (tls_only.contains(member) != (state.tls_stage == kTlsRequired)) state.cluster.misbound_members.insert(member);
  for (const auto& id : state.cluster.known)
    if (is_live(id)) state.cluster.live.insert(id);
  for (const auto& planned : directory.plan.hosts) {
    const auto host = probe(directory, planned);
    const auto remains = [&](const auto& id) {
      return state.cluster.known.contains(id) && !cluster.retired.contains(id);
    };
    if (!planned.removed)
      (skip.contains(host.number) ? state.skipped : state.hosts).push_back(host);
    else if (cluster.ensemble.contains(host.number) || std::ranges::any_of(host.servers(), remains))
      state.leaving.push_back(host);
  }
  return state;
}

bool SiteModel::perform(ModelDirectory& directory, const Step& step) {
  auto& plan = directory.plan;
  bool done = true;
  if (step.host != 0) {
    done = change_host(directory, step);
  } else if (step.action == "zookeeper-tls-stage") {
    plan.set_tls_stage(std::stoul(step.arguments[0]));
    directory.next_password = plan.tls_stage == kTlsRequired;
    directory.commit();
  } else if (step.changes_directory()) {
    ++directory.peer_secret;
    directory.next_password = false;
    if (plan.rotation_stages % 3 == 0 || step.action == "replace-passwords")
      plan.revoked_hosts = plan.hosts.size() - plan.current_hosts().size();
    plan.rotation_stages += step.action == "rotate-secrets" ? 1 : 3 - plan.rotation_stages % 3;
    directory.commit();
  } else if (!has_quorum()) {
    done = false;
  } else if (step.action == "record-revision") {
    cluster.revision = directory.revisions.current();
    cluster.skipped = {step.arguments.begin(), step.arguments.end()};
  } else if (step.action == "close-ensemble") {
    cluster.ensemble_closed = true;
  } else if (step.action == "rebuild") {
    cluster.uuid = "c1";
    std::erase_if(cluster.tables[0].metadata_servers, [&](const auto& id) { return !hosts[host_of(id)].up; });
  } else if (step.action == "recover") {
    for (const auto& id : std::set(replicas))
      if (!is_live(id)) done = move_replica(id) && done;
  } else {
    done = change_cluster(step.arguments);
  }
  for (auto& [number, host] : hosts) {
    if (serves(number)) host.members = cluster.ensemble;
    for (const auto& [unit, files] : host.running)
      if (is_server(unit) && host.works(unit) && has_quorum() && !cluster.uuid.empty() &&
          cluster.known.insert(instance_of(unit)).second)
        host.data.insert(instance_of(unit));
  }
  return done;
}

bool SiteModel::change_host(const ModelDirectory& directory, const Step& step) {
  auto& host = hosts[step.host];
  const auto& action = step.action;
  const auto& words = step.arguments;
  const auto works = [&](const std::string& unit) { return is_zookeeper(unit) ? serves(step.host) : host.works(unit); };
  if (!host.up) return false;
  host.revision = directory.revisions.current();
  if (action == "save-files") {
    if (!host.saved) host.started.clear();
    if (!host.saved) host.saved = host.files;
  } else if (action == "confirm-files") {
    host.saved.reset();
  } else if (action == "restore-files") {
    for (const auto& [name, text] : *host.saved) host.files[name] = text;
    host.saved.reset();
    host.pending.merge(host.started);
  } else if (action == "schedule-restart") {
    host.pending.insert(words.begin(), words.end());
  } else if (action == "install-files") {
    for (const auto& name : words) host.files[name] = directory.files(directory.plan.hosts[step.host - 1]).at(name);
  } else if (action == "launch" || action == "start") {
    for (const auto& unit : words) host.start(unit);
    if (is_zookeeper(words[0]) && cluster.ensemble.empty())
      for (const auto& member : directory.plan.current_hosts())
        if (member.metadata && cluster.ensemble.insert(member.number).second) bind(directory, member.number);
    return action == "launch" || is_zookeeper(words[0]) || std::ranges::all_of(words, works);
  } else if (action == "stop-unready" || action == "disable") {
    for (const auto& unit : words) {
      if (action == "disable") host.enabled.erase(unit);
      if (action == "disable" || !works(unit)) host.running.erase(unit);
    }
  } else if (action == "restart") {
    EXPECT_TRUE(is_available(step.host)) << "a restart has taken a majority down";
    bool ready = true;
    for (auto& [unit, files] : host.running) {
      if (std::ranges::count(words, part_of(unit)) == 0) continue;
      files = host.files;
      host.hung.erase(unit);
      host.started.insert(part_of(unit));
      ready = ready && works(unit);
    }
    for (const auto& part : words) host.pending.erase(part);
    return ready;
  } else if (action == "restart-unregistered") {
    for (const auto& unit : words) {
      EXPECT_FALSE(host.works(unit)) << "a working server was restarted out of turn";
      host.running.erase(unit);
      host.start(unit);
    }
  } else if (action == "await-zookeeper") {
    return serves(step.host);
  } else if (action == "bind-zookeeper" || action == "load-zookeeper-certificates") {
    EXPECT_TRUE(is_available(step.host)) << action << " has taken a majority down";
    if (action == "bind-zookeeper") bind(directory, step.host);
    host.running.at(kZooKeeperUnit) = host.files;
    return serves(step.host);
  } else if (action == "join-zookeeper") {
    bind(directory, step.host);
    host.running.erase(kZooKeeperUnit);
    host.start(kZooKeeperUnit);
    return host.works(kZooKeeperUnit) && has_quorum() && cluster.ensemble.insert(step.host).second;
  } else if (action == "remove-zookeeper-member") {
    return has_quorum() && cluster.ensemble.erase(std::stoul(words[0])) == 1;
  } else if (action == "retire") {
    host.running.clear();
    host.enabled.clear();
  } else if (action == "begin-rebuild") {
    host = {.files = host.files,
            .enabled = host.enabled,
            .pending = {"rebuild"},
            .data = host.data,
            .revision = host.revision};
    host.enabled.erase(kZooKeeperUnit);
    cluster = {.known = cluster.known, .tables = cluster.tables};
  } else if (action == "end-rebuild") {
    host.pending.erase("rebuild");
  } else {
    EXPECT_EQ(action, "revoke-roles");
  }
  return true;
}

void SiteModel::bind(const ModelDirectory& directory, size_t member) {
  tls_only.erase(member);
  if (directory.plan.tls_stage == kTlsRequired) tls_only.insert(member);
}

bool SiteModel::change_cluster(const Words& command) {
  if (command[0] == "init") {
    EXPECT_TRUE(cluster.known.empty()) << "an empty cluster has replaced one with data";
    cluster.uuid = "c1";
  } else if (command[1] == "--can-stop") {
    return is_available(host_of(command[2]));
  } else if (command[0] == "wait") {
    return std::all_of(command.begin() + 1, command.end(), [&](const std::string& condition) {
      const auto id = condition.substr(0, condition.rfind(':')).substr(condition.find(':') + 1);
      return is_live(id) != condition.ends_with(":gone");
    });
  } else if (command[1] == "join") {
    return is_live(command[3]) && cluster.tables[0].metadata_servers.insert(command[3]).second;
  } else if (command[1] == "leave") {
    cluster.tables[0].metadata_servers.erase(command[3]);
  } else if (command[1] == "drain") {
    draining.insert(command[2]);
    return command.back() == "--no-wait" || !replicas.contains(command[2]) ||
           (is_available() && move_replica(command[2]));
  } else if (command[1] == "dead") {
    EXPECT_FALSE(replicas.contains(command[2]) || is_live(command[2]));
    cluster.retired.insert(command[2]);
  }
  return true;
}

bool SiteModel::move_replica(const std::string& id) {
  for (const auto& target : cluster.known) {
    const auto shares_host = [&](const auto& other) { return other != id && host_of(other) == host_of(target); };
    if (target[0] != 'p' || !is_live(target) || draining.contains(target) || std::ranges::any_of(replicas, shares_host))
      continue;
    replicas.erase(id);
    replicas.insert(target);
    return true;
  }
  return false;
}

}  // namespace cantle::deploy
