#include "cmd/zkctl-site/deploy/logic/state.h"

#include <algorithm>

namespace cantle::deploy {

bool is_zookeeper(const std::string& unit) { return unit == kZooKeeperUnit; }
bool is_server(const std::string& unit) {
  return unit.starts_with("mdserver@") || unit.starts_with("partd@") || unit.starts_with("replpush@");
}
bool is_client(const std::string& unit) { return !is_server(unit) && !is_zookeeper(unit); }

Words Facts::about(const std::string& kind, const std::string& subject) const {
  Words found;
  for (const auto& fact : all(kind))
    if (fact.starts_with(subject + " ")) found.push_back(fact.substr(subject.size() + 1));
  return found;
}

bool HostState::has_zookeeper() const { return std::ranges::any_of(units, is_zookeeper); }

Words HostState::servers() const {
  Words ids{mdserver()};
  for (const auto* list : {&partds, &leaving_partds}) ids.insert(ids.end(), list->begin(), list->end());
  return ids;
}

Words HostState::unknown_partds() const {
  Words ids;
  for (const auto& unit : facts.all("running"))
    if (const auto id = unit.substr(unit.find('@') + 1); unit.starts_with("partd@") && !disks.contains(id))
      ids.push_back(id);
  return ids;
}

bool HostState::is_healthy(const std::string& unit) const {
  return facts.has("active", unit) && (!is_zookeeper(unit) || facts.has("serving", "zookeeper"));
}

Words HostState::stopped(UnitKind kind) const {
  Words found;
  for (const auto& unit : units)
    if (kind(unit) && !(is_healthy(unit) && facts.has("enabled", unit)) && !facts.has("masked", unit))
      found.push_back(unit);
  return found;
}

Words HostState::broken(UnitKind kind) const {
  auto found = stopped(kind);
  std::erase_if(found, [this](const std::string& unit) { return !facts.has("enabled", unit); });
  return found;
}

std::string HostState::part_using(const std::string& file) const {
  if (file == "zoo.cfg" || file == "zoo.sh" || file == "zoo.address" || file == "zk-peers.auth" || file == "zk.tls" ||
      file.ends_with(".service"))
    return runs(kZooKeeperUnit) ? "zookeeper" : "";
  if (file.ends_with(".dropin")) return runs(file.substr(0, file.rfind('.'))) ? "cantle" : "";
  const auto daemon = [](const std::string& unit) { return !is_zookeeper(unit) && !unit.ends_with(".timer"); };
  const bool is_setting = file == "cantle.conf" || file == "zk.auth" || file.ends_with(".env");
  return is_setting && std::ranges::any_of(facts.all("running"), daemon) ? "cantle" : "";
}

std::set<std::string> HostState::outdated_parts() const {
  std::set<std::string> parts;
  for (const auto& file : changed_files) parts.insert(part_using(file));
  for (const char* part : {"cantle", "zookeeper"})
    if (facts.has("pending", part)) parts.insert(part);
  parts.erase("");
  return parts;
}

bool HostState::has_old_certificates() const {
  return facts.has("certificates", "old") || (facts.has("certificates", "current") &&
                                              (changed_files.contains("ca.pem") || changed_files.contains("host.pem")));
}

size_t State::tls_goal() const {
  if (!own_ensemble || keeps_tls_stage || plaintext_zookeeper) return tls_stage;
  return std::ranges::any_of(hosts, [this](const HostState& host) { return lacks_tls(host); }) ? tls_stage
                                                                                               : kTlsRequired;
}

bool State::any_host(const std::string& kind, const std::string& value) const {
  return std::ranges::any_of(hosts, [&](const HostState& host) { return host.facts.has(kind, value); });
}

bool State::is_live(const HostState& host) const {
  return std::ranges::any_of(host.servers(), [this](const std::string& id) { return cluster.live.contains(id); });
}

bool State::keeps_role(const HostState& host) const {
  if (!cluster.unreachable.empty()) return host.unreachable.empty();
  return is_live(host) &&
         !std::ranges::all_of(host.partds, [this](const std::string& id) { return cluster.retired.contains(id); });
}

bool State::has_established_host() const {
  return std::ranges::any_of(hosts, [this](const HostState& host) { return is_established(host); });
}

bool State::needs_rebuild() const {
  if (any_host("pending", "rebuild")) return true;
  if (!own_ensemble || cluster.unreachable.empty() || !has_established_host()) return false;
  std::set<std::string> intact;
  for (const auto& host : skipped) intact.insert(std::to_string(host.number));
  for (const auto* list : {&hosts, &leaving})
    for (const auto& host : *list) {
      if (host.facts.has("serving", "zookeeper")) return false;
      const bool may_return = list == &hosts && !host.unreachable.empty();
      if (may_return || (host.facts.has("installed", "zookeeper-data") && host.number != reset_zookeeper))
        intact.insert(std::to_string(host.number));
    }
  // The members' lists can differ after an interrupted change.
  return std::ranges::none_of(hosts, [&](const HostState& host) {
    const auto members = host.facts.all("member");
    const size_t count = std::ranges::count_if(members, [&](const auto& member) { return intact.contains(member); });
    return 2 * count > members.size();
  });
}

std::map<std::string, Revision> State::deployed_revisions() const {
  std::map<std::string, Revision> found{{"the cluster", cluster.revision}};
  for (const auto& host : hosts) found[host.address] = Revision::parse(host.facts.one("revision"));
  return found;
}

}  // namespace cantle::deploy
