// The order of the moves that take a partition from its servers to other servers.
//
// The replicas must stay apart after every move, because the next one can be delayed for a long time. For example,
// to get from a1,b1,c1 to a2,b2,c1, where the letter is the host, a1 must go to a2. If a2 is down, a1 must not go to
// b2 instead: host b would hold a majority until a2 returns.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "lib/control/route/place.h"

namespace cantle::route {

// A server that is missing here, or whose entry is empty, shares that domain with no other server.
struct FailureDomains {
  std::map<model::ServerId, std::string> hosts{}, racks{};
};

// The moves towards `goal` that may come next, best first. They are the moves that add no pair of replicas on one host
// or in one rack. If there are none, they are those that add the fewest, hosts first.
//
// `current` is in slot order. `sources` are the servers in it that may give up their replica now. If there are none,
// `from` is empty and the move adds a replica. If `current` has every server of `goal`, `to` is empty and the move
// removes one.
//
// The result does not depend on which servers are up. A caller waits if all of the targets are down.
std::vector<Replacement> safe_moves(std::span<const model::ServerId> current, std::span<const model::ServerId> sources,
                                    std::span<const model::ServerId> goal, const FailureDomains& domains);

// The moves that put the partition on `servers`, in an order in which each is one of safe_moves().
std::vector<Replacement> safe_replacements(const model::Partition& partition,
                                           const std::vector<model::ServerId>& servers, const FailureDomains& domains);

}  // namespace cantle::route
