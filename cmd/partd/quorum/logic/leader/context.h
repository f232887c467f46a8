// LeaderContext: what all parts of a Leader read. Only the Leader changes it.
#pragma once

#include "cmd/partd/quorum/logic/quorum_types.h"
#include "lib/control/proto/quorum/quorum_log.h"

namespace cantle::proto::quorum {

struct LeaderContext {
  model::Hop self;
  model::Epoch epoch;
  const Log& log;
  base::Instant now{};  // of the latest input
};

}  // namespace cantle::proto::quorum
