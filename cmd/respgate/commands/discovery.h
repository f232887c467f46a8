// The rules of discovery that other parts of the gateway apply.
#pragma once

#include "cmd/respgate/server/caller.h"

namespace cantle::respgate {

// Whether a channel or pattern names the events of Redis Sentinel.
bool is_sentinel_event(std::string_view name);
// Whether --open-discovery allows the request without a token.
bool is_discovery_request(const Command* command, const Args& args);
// Fails with MOVED if the key belongs to a gateway that the client of the cluster port may not know yet.
base::Status check_slot(const Caller& caller, const Command& command, const Args& args);
// Tells subscribers about a new primary, and disconnects those that would miss the events of moved slots.
void gateways_changed(GatewayState& gateway, const Gateways& previous, const SlotMap& previous_slots);

}  // namespace cantle::respgate
