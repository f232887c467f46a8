// HostQuorum: a group that needs some of its members, and how many host failures it survives. zkctl and mdserver
// describe each partition, each partition map and the ZooKeeper ensemble as one.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

namespace cantle::route {

struct QuorumMember {
  std::set<std::string> hosts;  // it needs them all: a push replica that is being moved has two
  std::string problem{};        // why it does not count now, such as "p2 is down"
};

struct HostQuorum {
  std::vector<QuorumMember> members{};
  size_t needed = 0;
  size_t designed = 0;  // the host failures that it should tolerate
};

bool survives_loss(const HostQuorum& quorum, const std::set<std::string>& hosts);
// How many hosts may fail, whichever they are; 0 if the quorum is already lost. Exact if each member has one host,
// and otherwise never too high.
size_t tolerated_failures(const HostQuorum& quorum);
// The same for a majority of healthy members that are spread evenly.
size_t designed_failures(size_t members, size_t hosts);

}  // namespace cantle::route
