// Lets the transactions of a table finish before it is dropped. Their decisions would be lost with the table, and other
// tables could then keep only a part of their writes.
#pragma once

#include <string>

#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {

// Waits a few seconds at most. Returns the time until which the table has no unfinished transaction, or a past time if
// that cannot be confirmed.
base::Instant drain_transactions(Tool& tool, const std::string& table);

// Call it after the drop. Prints a warning if `drained_until` has passed.
void warn_unless_drained(Tool& tool, const std::string& table, base::Instant drained_until);

}  // namespace cantle::zkctl
