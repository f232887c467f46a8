// The conditions table:NAME:available and table:NAME:writable of zkctl wait.
#pragma once

#include "cmd/zkctl/reach.h"
#include "cmd/zkctl/world.h"

namespace cantle::zkctl {

// Both ask the table's servers. Empty if every partition answers reads at the table's default level.
base::Result<std::string> why_not_available(Tool& tool, const model::Metadata& map);
// Empty if every partition can acknowledge a client's write at the table's default level.
base::Result<std::string> why_not_writable(Tool& tool, const std::string& table);

// The parts of that decision. No I/O.

// A leader takes a moment to notice that a follower has stopped or is full. Removes those followers from its report,
// and the ones that `world` shows to have no vote.
void drop_unusable_followers(Partds& partds, const proto::World& world);
// `reach` has an entry for each partition, in map order.
std::string write_obstacle(const proto::World& world, const Partds& partds, const std::vector<Reach>& reach,
                           bool fenced);

}  // namespace cantle::zkctl
