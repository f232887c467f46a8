// Lets the transactions of a table finish before it is dropped. Their decisions would be lost with the table, and other
// tables could then keep only a part of their writes.
#pragma once

#include <string>

#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {

// Prints a warning if some are left after a few seconds, or if a server does not answer.
void drain_transactions(Tool& tool, const std::string& table);

}  // namespace cantle::zkctl
