// An MGET of ordinary strings is one atomic read. Like a plain request, it needs no fiber or workspace.
#pragma once

#include "cmd/respgate/server/group_commit.h"

namespace cantle::respgate {

// False unless the job is a single MGET of ordinary keys. Otherwise it takes the job, and passes it to `run` if a
// value must be decoded or the values do not fit in one read.
bool send_plain_mget(UnitJob& job, GroupCommit::RunSeparately run);

}  // namespace cantle::respgate
