// Reads and writes. Each function either returns an error or takes over answering the call.
#pragma once

#include "cmd/httpgate/call.h"

namespace cantle::httpgate {

base::Status get_record(const CallPtr& call);
base::Status get_leader(const CallPtr& call);
base::Status write_record(const CallPtr& call);  // put, delete, incr, append and touch
base::Status write_batch(const CallPtr& call);

}  // namespace cantle::httpgate
