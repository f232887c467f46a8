// The commands of Redis Cluster, on the cluster port and the cluster replica port. SlotMap describes the nodes.
#include "cmd/respgate/commands/discovery.h"
#include "cmd/respgate/commands/dispatch.h"
#include "cmd/respgate/server/prerequisites.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/hash_slots.h"

namespace cantle::respgate {

namespace {

// Clients recognise a standalone server by this error.
auto cluster_disabled() { return refuse("This instance has cluster support disabled"); }

using ClusterNode = SlotMap::Node;

// A client that gets an error asks another gateway.
base::Result<const SlotMap*> slots_for(Caller& caller) {
  if (caller.gateway.membership.cut_off() || caller.slots()->empty())
    return base::fail(base::Code::unavailable, "CLUSTERDOWN the gateway cannot reach the cluster or is shutting down");
  caller.knew_slots_at = caller.gateway.loop.now();
  caller.known_returns = caller.slots()->returns();
  return caller.slots().get();
}

// A gateway that is shutting down still answers.
bool has_failed(const ClusterNode& node) { return !node.live && !node.self; }

// As in Redis, a primary that has failed keeps its role until it returns.
bool is_master(const SlotMap& slots, const ClusterNode& node) {
  return &slots.primary_of(node) == &node || (has_failed(node) && &slots.nodes()[node.shard] == &node);
}

// The nodes of a shard, the primary first.
std::vector<const ClusterNode*> shard_nodes(const SlotMap& slots, const ClusterNode& primary) {
  std::vector nodes{&primary};
  for (const auto& node : slots.nodes())
    if (node.shard == primary.shard && &node != &primary) nodes.push_back(&node);
  return nodes;
}

Outcome cluster_slots(Caller& caller, const Args&) {
  TRY_ASSIGN(const auto* slots, slots_for(caller));
  auto out = Reply::array();
  for (const auto& [first, last, primary] : slots->runs()) {
    auto run = Reply::array({Reply::integer(first), Reply::integer(last)});
    for (const auto* node : shard_nodes(*slots, *primary))
      if (node->live)
        run.add(
            Reply::array({Reply::bulk(node->host), Reply::integer(node->port), Reply::bulk(node->name), Reply::map()}));
    out.add(std::move(run));
  }
  return out;
}

Reply describe_shard_node(const SlotMap& slots, const ClusterNode& node, bool tls) {
  const auto text = Reply::bulk;
  auto fields = Reply::map({text("id"), text(node.name), text("port"), Reply::integer(node.port), text("ip"),
                            text(node.host), text("endpoint"), text(node.host), text("role"),
                            text(is_master(slots, node) ? "master" : "replica"), text("replication-offset"),
                            Reply::integer(0), text("health"), text(has_failed(node) ? "fail" : "online")});
  if (tls) fields.add_pair(text("tls-port"), Reply::integer(node.port), false);
  return fields;
}

Outcome cluster_shards(Caller& caller, const Args&) {
  TRY_ASSIGN(const auto* slots, slots_for(caller));
  const auto runs = slots->runs();
  auto out = Reply::array();
  for (const auto& primary : slots->nodes()) {
    if (&slots->primary_of(primary) != &primary) continue;
    auto ranges = Reply::array(), nodes = Reply::array();
    for (const auto& run : runs)
      if (run.node == &primary) ranges.add_pair(Reply::integer(run.first), Reply::integer(run.last), false);
    for (const auto* node : shard_nodes(*slots, primary))
      nodes.add(describe_shard_node(*slots, *node, caller.gateway.tls));
    out.add(Reply::map({Reply::bulk("slots"), ranges, Reply::bulk("nodes"), nodes}));
  }
  return out;
}

// A line of CLUSTER NODES, without the slots.
std::string node_line(const SlotMap& slots, const ClusterNode& node) {
  const bool master = is_master(slots, node), failed = has_failed(node);
  return node.name + ' ' + node.host + ':' + std::to_string(node.port) + "@0 " + (node.self ? "myself," : "") +
         (master ? "master" : "slave") + (failed ? ",fail " : " ") + (master ? "-" : slots.primary_of(node).name) +
         " 0 0 0 " + (failed ? "disconnected" : "connected");
}

Outcome cluster_nodes(Caller& caller, const Args&) {
  TRY_ASSIGN(const auto* slots, slots_for(caller));
  const auto runs = slots->runs();
  Reply out{.kind = Reply::Kind::verbatim, .text = "txt:"};
  for (const auto& node : slots->nodes()) {
    out.text += node_line(*slots, node);
    for (const auto& [first, last, owner] : runs)
      if (owner == &node) out.text += ' ' + std::to_string(first) + (first == last ? "" : '-' + std::to_string(last));
    out.text += '\n';
  }
  return out;
}

Outcome cluster_replicas(Caller& caller, const Args& args) {
  const auto& slots = *caller.slots();
  const auto primary = std::ranges::find(slots.nodes(), args[2], &ClusterNode::name);
  if (primary == slots.nodes().end()) return refuse("Unknown node " + args[2].substr(0, 128));
  if (!is_master(slots, *primary)) return refuse("The specified node is not a master");
  auto out = Reply::array();
  for (const auto& node : slots.nodes())
    if (!is_master(slots, node) && &slots.primary_of(node) == &*primary) out.add(Reply::bulk(node_line(slots, node)));
  return out;
}

Outcome cluster_info(Caller& caller, const Args&) {
  std::set<const ClusterNode*> owners;
  for (const auto& run : caller.slots()->runs()) owners.insert(run.node);
  return Reply{.kind = Reply::Kind::verbatim,
               .text = std::string("txt:cluster_state:") + (caller.gateway.membership.cut_off() ? "fail" : "ok") +
                       "\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\ncluster_slots_pfail:0\r\n"
                       "cluster_slots_fail:0\r\ncluster_known_nodes:" +
                       std::to_string(caller.slots()->nodes().size()) +
                       "\r\ncluster_size:" + std::to_string(owners.size()) + "\r\n"};
}

Outcome cluster_myid(Caller& caller, const Args&) {
  return Reply::bulk(node_name(caller.gateway.membership.self().host, caller.port()));
}

// It removes both nodes of the gateway. Tools send it to every node, so it succeeds for one that is already forgotten.
Outcome cluster_forget(Caller& caller, const Args& args) {
  const auto& name = args[2];
  if (name.size() != node_name("", 0).size()) return refuse("Unknown node " + name.substr(0, 128));
  if (std::ranges::any_of(caller.slots()->nodes(), [&](const auto& node) { return node.name == name && node.live; }))
    return refuse("node " + name + " is running; stop that gateway first");
  TRY(edit_roster(caller, [name](Roster& roster, const Gateways& live) {
    std::erase_if(roster.members, [&](const Member& member) {
      return (member.node_name() == name || node_name(member.host, member.cluster_replica_port) == name) &&
             !member.is_live(live);
    });
  }));
  return Reply::ok();
}

Outcome cluster_keyslot(Caller&, const Args& args) { return Reply::integer(model::hash_slot(args[2])); }

Outcome cluster_command(Caller& caller, const Args& args) {
  if (!caller.cluster) return cluster_disabled();
  static constexpr SubcommandRow<LocalHandler> kRows[] = {
      {"FORGET node", 3, cluster_forget}, {"INFO", 2, cluster_info},   {"KEYSLOT key", 3, cluster_keyslot},
      {"MYID", 2, cluster_myid},          {"NODES", 2, cluster_nodes}, {"REPLICAS node", 3, cluster_replicas},
      {"SHARDS", 2, cluster_shards},      {"SLOTS", 2, cluster_slots}, {"SLAVES node", 3, cluster_replicas},
  };
  return dispatch_subcommand(kRows, args, caller, args);
}

// No slot is ever being imported, so ASKING has nothing to switch.
Outcome cluster_mode(Caller& caller, const Args& args) {
  if (!caller.cluster) return cluster_disabled();
  if (!is_word(args[0], "asking")) caller.reads_replicas = is_word(args[0], "readonly");
  return Reply::ok();
}

Prerequisite before_cluster(const Caller& caller, const Args&) { return caller.cluster ? read_gateways : nullptr; }

}  // namespace

bool scans_node(const Caller& caller, const Command& command) {
  return caller.cluster && !caller.multi && command.has(Command::keyspace) && command.has(Command::read);
}

base::Status check_slot(const Caller& caller, const Command& command, const Args& args) {
  // Debian 12's redis-py keeps scanning a former primary after it has reloaded the slots.
  const bool chose_replica = caller.reads_replicas || caller.knew_slots_at > caller.connected;
  if (scans_node(caller, command) && caller.slots()->may_have_partial_map(caller.known_returns, chose_replica))
    return base::fail(base::Code::invalid,
                      "CLUSTERDOWN a shard has returned, so this scan could miss keys; reload the slots and scan all "
                      "primaries again");
  const auto& membership = caller.gateway.membership;
  // A block may use several slots.
  const bool strict = membership.addresses().cluster_replica_port != 0 && !caller.multi;
  if (membership.cut_off() || (membership.leaving() && !strict) || command.name == "sunsubscribe") return base::ok();
  const auto positions = command.key_positions(args);
  if (positions.empty()) return base::ok();
  const auto slot = model::hash_slot(args[positions[0]]);
  const auto& slots = *caller.slots();
  const bool reads = command.name == "ssubscribe" || (caller.reads_replicas && command.has(Command::read));
  if (reads && slots.owns_slot(slot)) return base::ok();
  const auto* owner = slots.redirect(slot, {caller.knew_slots_at, caller.redirected_at, strict},
                                     membership.confirmed_at(), caller.gateway.loop.now());
  if (owner == nullptr || std::ranges::any_of(positions, [&](size_t at) { return model::hash_slot(args[at]) != slot; }))
    return base::ok();
  return base::fail(base::Code::invalid,
                    "MOVED " + std::to_string(slot) + ' ' + owner->host + ':' + std::to_string(owner->port));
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
