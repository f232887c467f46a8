// Scans, as one page of JSON or as a stream. A stream continues only when the connection has room.
#pragma once

#include "cmd/httpgate/call.h"

namespace cantle::httpgate {

// The records that the parameters prefix, begin, end and box select.
base::Result<model::ScanRequest> selected_range(const Call& call);

// Each either returns an error or takes over answering the call.
base::Status start_scan(const CallPtr& call);
base::Status start_page(const CallPtr& call);

}  // namespace cantle::httpgate
