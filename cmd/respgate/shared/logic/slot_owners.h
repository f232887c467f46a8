// Which gateway gets each hash slot.
#pragma once

#include <span>

#include "cmd/respgate/shared/logic/roster.h"

namespace cantle::respgate {

constexpr size_t kRangeSlots = 64;  // they go to one gateway together, unless a partition ends among them

// Returns an index into `gateways`, which is not empty, for each slot.
//
// A slot goes to a gateway that has the slot's server. Gateways that have the same servers divide them as evenly as
// possible, so that each uses few. Any other slot goes to a gateway without such servers, or else to any gateway, by
// rendezvous hashing. Gateways of two releases serve together, so the result must not change.
std::vector<uint16_t> slot_owners(std::span<const Member* const> gateways, const Placement& placement);

}  // namespace cantle::respgate
