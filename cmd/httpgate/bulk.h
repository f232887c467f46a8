// Requests that cover many keys or tables. Each function either returns an error or takes over answering the call.
#pragma once

#include "cmd/httpgate/call.h"

namespace cantle::httpgate {

base::Status get_records(const CallPtr& call);
base::Status count_records(const CallPtr& call);
base::Status delete_prefix(const CallPtr& call);
void list_tables(const CallPtr& call);  // needs no partition map

}  // namespace cantle::httpgate
