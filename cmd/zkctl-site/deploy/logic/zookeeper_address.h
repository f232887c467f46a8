// Chooses the address on which a host's ZooKeeper listens.
//
// The host cannot choose it at boot: its own name may lead to a loopback or public address, and so may its routes
// until the private network is up. The deploy therefore writes the address to zoo.address, and zoo.sh waits for it.
#pragma once

#include "cmd/zkctl-site/deploy/logic/state.h"

namespace cantle::deploy {

struct ZooKeeperAddress {
  std::string address{};  // empty with a problem, or if the name has only loopback addresses everywhere
  std::string problem{};
};

// In this order: the operator's, the one that the other hosts connect to, that of the name on the host itself, and
// the one in use. Only the last or the first can be right behind a NAT.
ZooKeeperAddress choose_zookeeper_address(const State& state, const HostState& host);

}  // namespace cantle::deploy
