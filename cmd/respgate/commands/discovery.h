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
// Fails with MOVED if the client of a cluster port should send the command to another node; see SlotMap::redirect().
base::Status check_slot(const Caller& caller, const Command& command, const Args& args);
// Publishes Sentinel's events, and disconnects the subscribers that would miss the events of moved slots.
void gateways_changed(GatewayState& gateway, const SentinelView& before, const Membership::SlotMaps& previous_slots);

}  // namespace cantle::respgate
