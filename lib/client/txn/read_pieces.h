// Sends gets or checks that may exceed one request as several requests, one after another.
#pragma once

#include <functional>
#include <vector>

#include "lib/client/client.h"

namespace cantle::client {

// Must not call back at once.
using SendPiece = std::function<void(std::vector<model::TxnOp>, const Done<model::TxnReply>&)>;

// The reply has the values of all gets, which can be from different instants. It does not say which check failed.
void read_in_pieces(std::vector<model::TxnOp> ops, SendPiece send, Done<model::TxnReply> done);

// Commits only if all the checks of earlier reads held at one instant. A version or stamp that is still current has
// been current since it was read. Absence proves no such thing, so absent keys are first read again with stamps.
void check_in_pieces(std::vector<model::TxnOp> checks, const SendPiece& send, const Done<model::TxnReply>& done);

}  // namespace cantle::client
