// The rules of discovery that other parts of the gateway apply.
#pragma once

#include "cmd/respgate/server/caller.h"

namespace cantle::respgate {

// Like find_command(), but null if the caller's port does not offer it.
const Command* find_command_on_port(const Caller& caller, std::string_view name);
// Where a command that the caller's port lacks is offered; empty if nowhere.
std::string wrong_port_advice(const Caller& caller, std::string_view name);
// Whether --open-discovery allows the request without a token.
bool is_discovery_request(const Caller& caller, const Command* command, const Args& args);
// A prerequisite: the gateway has tried to read the list of gateways.
void read_gateways(const std::shared_ptr<Caller>& caller, const std::function<void()>& done);
// Likewise, but it has tried again, so that nodes which are asked in turn cover every slot once.
void reread_gateways(const std::shared_ptr<Caller>& caller, const std::function<void()>& done);
// Changes the stored roster with the caller's rights, before the command is answered. `edit` gets the live gateways.
base::Status edit_roster(Caller& caller, std::function<void(Roster&, const Gateways&)> edit);

// Whether a channel or pattern names the events of Redis Sentinel.
bool is_sentinel_event(std::string_view name);
// Whether the command reads all keys of the caller's Cluster node, and no others.
bool scans_node(const Caller& caller, const Command& command);
// Fails with MOVED if the client of a cluster port should send the command to another node; see SlotMap::redirect().
// A scan fails with CLUSTERDOWN if the client may not know all shards.
base::Status check_slot(const Caller& caller, const Command& command, const Args& args);
// Unsubscribes Cluster clients from the shard channels whose slots have left their node since `previous_slots`.
void end_moved_subscriptions(GatewayState& gateway, const Membership::SlotMaps& previous_slots);
// Publishes Sentinel's events, ends the subscriptions of moved slots, and disconnects the subscribers that would miss
// their keyspace events.
void gateways_changed(GatewayState& gateway, const SentinelView& before, const Membership::SlotMaps& previous_slots);

}  // namespace cantle::respgate
