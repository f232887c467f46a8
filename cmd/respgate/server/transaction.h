// Runs units as one optimistic transaction: run them, commit their writes on the condition that their reads are
// unchanged, and start again after a conflict.
//
// Invariants
//   * A reply, even an error, is based on a state that existed at one instant. A run that read in several requests is
//     therefore validated even if it wrote nothing. The exception is the refusal of a run with very many keys.
//   * A run is repeated only if it certainly had no effect. The servers deduplicate a retried commit.
//   * A unit is never divided. If a group fails, only the units at fault get the error, where they can be identified.
//     The caller submits the unfinished units again, with a new deadline.
#pragma once

#include "cmd/respgate/server/unit.h"
#include "cmd/respgate/txn/store.h"

namespace cantle::respgate {

constexpr size_t kGroupReplyBytes = size_t{4} << 20;  // a group takes no further unit once it has this much

// What the executor tells a transaction and learns from it.
struct TxnTraits {
  bool contended = false;  // other writers have recently changed its keys
  bool conflicted = false, large = false;
};

// Keeps the leading units that can share a transaction.
void trim_to_group(std::vector<Unit*>& units);
// Finishes at least one unit of such a group. Returns the stored keys of the Redis keys that it wrote.
std::vector<std::string> run_transaction(Store& store, std::vector<Unit*> units, TxnTraits* traits = nullptr);

}  // namespace cantle::respgate
