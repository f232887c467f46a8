// The steps of `zkctl quorum recover` that `zkctl recover` also uses.
#pragma once

#include "cmd/zkctl/recover/logic/quorum_recovery.h"
#include "cmd/zkctl/tool.h"
#include "lib/common/model/timeline.h"

namespace cantle::zkctl {

// The leader record, and the log of every replica whose server is running.
base::Result<proto::RecoveryView> read_logs(Tool& tool, const model::Metadata& map, const model::Partition& partition);
// Writes the plan's leader record. conflict: the record has changed since the plan was made.
base::Status apply_recovery_plan(Tool& tool, const model::RecoveryPlan& plan, model::Timeline timeline);
// Must precede any step that can lose writes. `highest` is the highest epoch of the plans.
base::Result<model::Timeline> start_recovery_timeline(Tool& tool, const model::Metadata& map, model::Epoch highest);

}  // namespace cantle::zkctl
