// Sends gets or checks that may exceed one request as several requests, one after another.
#pragma once

#include <functional>
#include <vector>

#include "lib/client/client.h"
#include "lib/common/io/task.h"

namespace cantle::client {

using SendPiece = std::function<io::Task<model::TxnReply>(std::vector<model::TxnOp>)>;

// Client::txn() as a task.
io::Task<model::TxnReply> send_txn(Client& client, std::vector<model::TxnOp> ops, TxnOptions options);

// The reply has the values of all gets, which can be from different instants. It does not say which check failed.
io::Task<model::TxnReply> read_in_pieces(std::vector<model::TxnOp> ops, SendPiece send);

// Commits only if all the checks of earlier reads held at one instant; see gets_of_absent_keys().
io::Task<model::TxnReply> check_in_pieces(std::vector<model::TxnOp> checks, SendPiece send);

}  // namespace cantle::client
