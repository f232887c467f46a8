// Runs units as one optimistic transaction: fetch the keys that they read, run them, commit their writes on the
// condition that those keys are unchanged, and start again after a conflict. Repeated conflicts make it reserve the
// keys.
//
// Invariants
//   * A fetched snapshot existed at one instant, so a run on it that writes nothing needs no commit, unless it
//     watches an absent key.
//   * A run is repeated only after a definite conflict. The servers deduplicate a retried commit.
//   * If the units together exceed a limit or are denied, only the first ones run. The caller submits the others again,
//     so only the unit at fault gets the error.
#pragma once

#include "cmd/respgate/server/table.h"
#include "cmd/respgate/server/unit.h"

namespace cantle::respgate {

// Finishes at least the first unit, then calls `done`, possibly from inside the call. The units must live until then.
void run_transaction(const Table& table, std::vector<Unit*> units, base::Instant deadline, std::function<void()> done);

}  // namespace cantle::respgate
