// POST /v1/txn.
#pragma once

#include "cmd/httpgate/call.h"

namespace cantle::httpgate {

// Either returns an error or takes over answering the call.
base::Status run_txn(const CallPtr& call);

}  // namespace cantle::httpgate
