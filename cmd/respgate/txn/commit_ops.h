// Turns a finished run into the operations of its commit.
//
// Pages that do not fit in the commit are staged: written beforehand under new IDs. Their tree's owner record is read
// first and checked by the commit. The sweeper rewrites that record before it deletes pages, so the commit fails if a
// staged page may have been deleted.
#pragma once

#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

// None if the run wrote nothing and needs no validation. Throws RunStopped.
std::vector<model::TxnOp> commit_ops(Workspace& workspace);

}  // namespace cantle::respgate
