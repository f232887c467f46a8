// Turns a finished run into the operations of its commit.
//
// Pages that do not fit in an ordinary commit are staged: written beforehand under new IDs. Their tree's owner record
// is read first and checked by the commit. The sweeper rewrites or deletes that record before it deletes pages, so the
// commit fails if a staged page may have been deleted.
//
// Staging an existing page leaves a tombstone, and costs requests for each tree. Where a large transaction can carry
// the pages, only the new pages of large changes are therefore staged.
#pragma once

#include "cmd/respgate/txn/workspace.h"

namespace cantle::respgate {

// None if the run wrote nothing and needs no validation. Consumes the written values. Throws RunStopped.
std::vector<model::TxnOp> commit_ops(Workspace& workspace);

}  // namespace cantle::respgate
