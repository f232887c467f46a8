// Chooses the voters of a quorum partition whose leader record is lost. Pure.
//
// The map does not say who voted: a move or a forced recovery may have changed that. However, the most advanced log
// holds every committed write, so the voters are chosen such that every majority includes a copy of it. The new leader
// adds the other replicas as they catch up.
#pragma once

#include <functional>
#include <optional>

#include "lib/common/model/map/partition.h"
#include "lib/common/model/quorum.h"

namespace cantle::rebuild {

// Empty if the log is lost or damaged; zero if the server has no log for the replica.
using LogEnd = std::function<std::optional<model::LogToken>(const model::Assignment&)>;

struct VoterChoice {
  model::Voters voters;
  bool majority_lost = false;  // the readable logs may lack committed writes; they cannot win an election alone
};
VoterChoice choose_voters(const model::Partition& partition, const LogEnd& log_end);

}  // namespace cantle::rebuild
