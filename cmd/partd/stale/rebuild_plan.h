// Decides what happens to one table's replicas in a stale data directory. Pure functions.
//
// Invariants
//   * A replica is discarded only if other servers have intact replicas of its whole key range.
//   * A replica is kept only if the operator has accepted every server that holds part of its key range.
//   * Otherwise the plan waits and changes nothing.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "cmd/partd/engine/engine.h"
#include "cmd/partd/engine/tenures.h"
#include "lib/common/model/map/metadata.h"
#include "lib/common/model/messages/client_messages.h"

namespace cantle::partd {

// The log end of each replica on another server that can be the source of a rebuild.
using IntactReplicas = std::map<model::AssignmentId, model::LogPoint>;
IntactReplicas intact_replicas(const model::StatusReply& status);

struct StaleDirectory {
  model::ServerId self;
  std::vector<store::Tenure> replicas;
  std::map<model::PartitionId, model::LogPoint> ends;  // of the live replicas
  std::set<model::ServerId> accepted;
};

struct RebuildPlan {
  std::vector<store::Tenure> discard;
  std::vector<store::TenureSpec> create;
  std::set<model::ServerId> missing;  // not empty: wait, because none of these has an intact replica of some partition
  bool rolls_back = false;            // an accepted partition goes back to an older state
};
RebuildPlan plan_rebuild(const model::Metadata& map, const StaleDirectory& dir, const IntactReplicas& intact);

}  // namespace cantle::partd
