// Refuses a quorum write that needs disk space, before it gets a log position. A block that no majority can store
// would stay uncommitted and block the deletes after it.
#pragma once

#include "cmd/partd/engine/log/appender.h"
#include "cmd/partd/quorum/hooks.h"
#include "lib/common/wire/client_request.h"

namespace cantle::partd::quorum {

// read_only, with the cause. Call it on the leader.
base::Status check_space(const store::Appender& appender, const QuorumHooks& hooks, const model::Partition& partition,
                         const wire::WriteRequest& request);
// read_only if no leader could store the write. Any replica can tell.
base::Status check_majority_space(const QuorumHooks& hooks, const model::Partition& partition,
                                  const wire::WriteRequest& request);

}  // namespace cantle::partd::quorum
