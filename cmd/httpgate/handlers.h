// The handlers of the operations that use the cluster, except watches. Each either returns an error or takes over
// answering the call.
#pragma once

#include "cmd/httpgate/call.h"

namespace cantle::httpgate {

// Reads and writes that are one request to the cluster (records.cc).
base::Status get_record(const CallPtr& call);
base::Status get_leader(const CallPtr& call);
base::Status write_record(const CallPtr& call);  // put, delete, incr, append and touch
base::Status write_batch(const CallPtr& call);
base::Status run_txn(const CallPtr& call);  // needs no partition map

// Scans, as one page of JSON or as a stream, which continues only when the connection has room (scans.cc).
base::Status start_scan(const CallPtr& call);
base::Status start_page(const CallPtr& call);
// The records that the parameters prefix, begin, end and box select.
base::Result<model::ScanRequest> selected_range(const Call& call);

// Requests that cover many keys or tables (bulk.cc).
base::Status get_records(const CallPtr& call);
base::Status count_records(const CallPtr& call);
base::Status delete_prefix(const CallPtr& call);
void list_tables(const CallPtr& call);  // needs no partition map

}  // namespace cantle::httpgate
