// The steps of `zkctl quorum recover` that `zkctl recover` also uses.
#pragma once

#include "cmd/zkctl/recover/logic/quorum_recovery.h"
#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {

// The leader record, and the log of every replica whose server is running.
base::Result<proto::RecoveryView> read_logs(Tool& tool, const model::Metadata& map, const model::Partition& partition);
// Writes the plan's leader record. conflict: the record has changed since the plan was made.
base::Status apply_recovery_plan(Tool& tool, const model::RecoveryPlan& plan);

}  // namespace cantle::zkctl
