// Client::txn() with what the client adds: scans, stamps and retry tokens. See lib/design/transactions.md.
#pragma once

#include "lib/client/client.h"
#include "lib/client/txn_builder.h"

namespace cantle::client {

// A check or get after a write of its key is invalid, because servers evaluate it before all writes. The cursors of
// scans are those that applications hold (lib/client/scan/logic/bound_cursor.h).
//
// Scans are repeated until they are confirmed together with the gets. `options.timeout` is positive and applies to each
// request; nothing is repeated after it has passed. `done` may be called from inside the call.
void execute_txn(Client& client, TxnBuilder txn, TxnOptions options, const Done<TxnOutcome>& done);
// The same without copying the operations. `txn` lacks them until there is an outcome.
void execute_shared_txn(Client& client, const std::shared_ptr<TxnBuilder>& txn, TxnOptions options,
                        const Done<TxnOutcome>& done);

}  // namespace cantle::client
