#include "cmd/partd/election/logic/leader_ranking.h"

#include <algorithm>

namespace cantle::proto {

void LeaderRanking::set_leader_racks(const model::PartitionId& partition, const std::vector<std::string>& racks) {
  if (racks.empty())
    leader_racks_.erase(partition);
  else
    leader_racks_[partition] = racks;
}

bool LeaderRanking::in_leader_rack(const model::PartitionId& partition, const model::ServerId& server) const {
  const auto wanted = leader_racks_.find(partition);
  if (wanted == leader_racks_.end()) return true;
  const auto rack = racks_.find(server);
  return rack != racks_.end() && std::ranges::count(wanted->second, rack->second) != 0;
}

int LeaderRanking::rank(const model::PartitionId& partition, const model::ServerId& server) const {
  return (speeds_.slow.contains(server) ? 2 : 0) + (in_leader_rack(partition, server) ? 0 : 1);
}

bool LeaderRanking::faster_majority(const model::Voters& voters) const {
  return model::majority_of(voters, [&](const model::Voter& v) { return !speeds_.no_faster_disk.contains(v.server); });
}

}  // namespace cantle::proto
