// Replaces a cluster's znodes with those of a plan.
//
// The first transaction removes `format` and creates a marker; the last does the reverse. No server starts in between,
// so an interrupted rebuild can start over. Every transaction checks the marker's version, so that a later run fences
// an earlier one.
#pragma once

#include "cmd/zkctl/rebuild/plan.h"
#include "lib/common/coord/sync_session.h"

namespace cantle::rebuild {

inline std::string marker_path(const coord::Layout& at) { return at.root() + "/rebuilding"; }

// Fails if the existing znodes are in use or worth keeping. `replace` permits overwriting the same cluster's.
base::Status check_target(coord::SyncSession& session, const coord::Layout& at, const Plan& plan, bool replace);
base::Status write_tree(coord::SyncSession& session, const coord::Layout& at, const Plan& plan);

}  // namespace cantle::rebuild
