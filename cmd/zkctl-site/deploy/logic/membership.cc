#include "cmd/zkctl-site/deploy/logic/membership.h"

#include <algorithm>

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

}  // namespace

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

}  // namespace cantle::deploy
