// The commands of Redis Cluster, on the cluster port. Every gateway is a primary without replicas.
#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/server/prerequisites.h"
#include "lib/io/loop.h"
#include "lib/model/map/hash_slots.h"

namespace cantle::respgate {

namespace {

// Clients recognise a standalone server by this error.
auto cluster_disabled() { return refuse("This instance has cluster support disabled"); }

// A client that gets an error asks another gateway.
base::Result<const SlotMap*> slots_for(Caller& caller) {
  const auto& membership = caller.gateway.membership;
  if (membership.cut_off() || membership.slots()->nodes().empty())
    return base::fail(base::Code::unavailable, "CLUSTERDOWN the gateway cannot reach the cluster or is shutting down");
  caller.knew_slots_at = caller.gateway.loop.now();
  return membership.slots().get();
}

// The gateways that are down. Like a failed primary of Redis, each stays listed without slots.
std::vector<SlotMap::Node> absent_nodes(const Caller& caller) {
  const auto& membership = caller.gateway.membership;
  std::vector<SlotMap::Node> nodes;
  for (const auto& member : membership.roster().members) {
    auto name = member.node_name();
    if (member.cluster_port == 0 || std::ranges::count(membership.slots()->nodes(), name, &SlotMap::Node::name) != 0)
      continue;
    nodes.push_back({std::move(name), member.host, member.cluster_port, {}, member.is(membership.self())});
  }
  return nodes;
}

// Calls describe(node, failed) for every node. A gateway that is shutting down still answers.
void for_each_node(const Caller& caller, const SlotMap& slots, const auto& describe) {
  for (const auto& node : slots.nodes()) describe(node, false);
  for (const auto& node : absent_nodes(caller)) describe(node, !node.self);
}

Outcome cluster_slots(Caller& caller, const Args&) {
  TRY_ASSIGN(const auto* slots, slots_for(caller));
  auto out = Reply::array();
  for (const auto& [first, last, node] : slots->runs())
    out.add(Reply::array(
        {Reply::integer(first), Reply::integer(last),
         Reply::array({Reply::bulk(node->host), Reply::integer(node->port), Reply::bulk(node->name), Reply::map()})}));
  return out;
}

Outcome cluster_shards(Caller& caller, const Args&) {
  TRY_ASSIGN(const auto* slots, slots_for(caller));
  const auto text = Reply::bulk;
  auto out = Reply::array();
  for_each_node(caller, *slots, [&](const SlotMap::Node& node, bool failed) {
    auto ranges = Reply::array();
    for (const auto& run : slots->runs())
      if (run.node == &node) ranges.add_pair(Reply::integer(run.first), Reply::integer(run.last), false);
    auto fields =
        Reply::map({text("id"), text(node.name), text("port"), Reply::integer(node.port), text("ip"), text(node.host),
                    text("endpoint"), text(node.host), text("role"), text("master"), text("replication-offset"),
                    Reply::integer(0), text("health"), text(failed ? "fail" : "online")});
    if (caller.gateway.tls) fields.add_pair(text("tls-port"), Reply::integer(node.port), false);
    out.add(Reply::map({text("slots"), ranges, text("nodes"), Reply::array({fields})}));
  });
  return out;
}

Outcome cluster_nodes(Caller& caller, const Args&) {
  TRY_ASSIGN(const auto* slots, slots_for(caller));
  Reply out{.kind = Reply::Kind::verbatim, .text = "txt:"};
  for_each_node(caller, *slots, [&](const SlotMap::Node& node, bool failed) {
    out.text += node.name + ' ' + node.host + ':' + std::to_string(node.port) + "@0 " + (node.self ? "myself," : "") +
                (failed ? "master,fail - 0 0 0 disconnected" : "master - 0 0 0 connected");
    for (const auto& run : slots->runs())
      if (run.node == &node) out.text += ' ' + std::to_string(run.first) + '-' + std::to_string(run.last);
    out.text += '\n';
  });
  return out;
}

Outcome cluster_info(Caller& caller, const Args&) {
  const auto& membership = caller.gateway.membership;
  const size_t nodes = membership.slots()->nodes().size();
  return Reply{.kind = Reply::Kind::verbatim,
               .text = std::string("txt:cluster_state:") + (membership.cut_off() ? "fail" : "ok") +
                       "\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\ncluster_slots_pfail:0\r\n"
                       "cluster_slots_fail:0\r\ncluster_known_nodes:" +
                       std::to_string(nodes + absent_nodes(caller).size()) +
                       "\r\ncluster_size:" + std::to_string(nodes) + "\r\n"};
}

Outcome cluster_myid(Caller& caller, const Args&) {
  return Reply::bulk(SlotMap::node_name(caller.gateway.membership.self()));
}

// Tools send it to every node, so it succeeds for a node that is already forgotten.
Outcome cluster_forget(Caller& caller, const Args& args) {
  const auto& name = args[2];
  if (name.size() != SlotMap::node_name({}).size()) return refuse("Unknown node " + name.substr(0, 128));
  if (std::ranges::count(caller.gateway.membership.slots()->nodes(), name, &SlotMap::Node::name) != 0)
    return refuse("node " + name + " is running; stop that gateway first");
  TRY(edit_roster(caller, [name](Roster& roster, const Gateways& live) {
    std::erase_if(roster.members,
                  [&](const Member& member) { return member.node_name() == name && !member.is_live(live); });
  }));
  return Reply::ok();
}

Outcome cluster_keyslot(Caller&, const Args& args) { return Reply::integer(model::hash_slot(args[2])); }
Outcome cluster_replicas(Caller&, const Args&) { return Reply::array(); }

Outcome cluster_command(Caller& caller, const Args& args) {
  if (!caller.cluster) return cluster_disabled();
  static constexpr SubcommandRow<LocalHandler> kRows[] = {
      {"FORGET node", 3, cluster_forget}, {"INFO", 2, cluster_info},   {"KEYSLOT key", 3, cluster_keyslot},
      {"MYID", 2, cluster_myid},          {"NODES", 2, cluster_nodes}, {"REPLICAS node", 3, cluster_replicas},
      {"SHARDS", 2, cluster_shards},      {"SLOTS", 2, cluster_slots}, {"SLAVES node", 3, cluster_replicas},
  };
  return dispatch_subcommand(kRows, args, caller, args);
}

// Every gateway serves every key, so there is nothing to switch.
Outcome cluster_mode(Caller& caller, const Args&) { return caller.cluster ? Outcome(Reply::ok()) : cluster_disabled(); }

Prerequisite before_cluster(const Caller& caller, const Args&) { return caller.cluster ? read_gateways : nullptr; }

}  // namespace

base::Status check_slot(const Caller& caller, const Command& command, const Args& args) {
  const auto& membership = caller.gateway.membership;
  const auto& slots = *membership.slots();
  const auto is_new = [&](const SlotMap::Node& node) { return !node.self && node.since > caller.knew_slots_at; };
  if (std::ranges::none_of(slots.nodes(), is_new) || membership.cut_off() || membership.leaving()) return base::ok();
  const auto positions = command.key_positions(args);
  if (positions.empty() || command.name == "sunsubscribe") return base::ok();
  const auto slot = model::hash_slot(args[positions[0]]);
  const auto& owner = slots.owner(slot);
  if (!is_new(owner) || std::ranges::any_of(positions, [&](size_t at) { return model::hash_slot(args[at]) != slot; }))
    return base::ok();
  return base::fail(base::Code::invalid,
                    "MOVED " + std::to_string(slot) + ' ' + owner.host + ':' + std::to_string(owner.port));
}

Commands cluster_commands() {
  return {
      {"asking", 1, 0, kNoKeys, cluster_mode},
      {.name = "cluster", .arity = -2, .handler = cluster_command, .prerequisite = before_cluster},
      {"readonly", 1, 0, kNoKeys, cluster_mode},
      {"readwrite", 1, 0, kNoKeys, cluster_mode},
  };
}

}  // namespace cantle::respgate
