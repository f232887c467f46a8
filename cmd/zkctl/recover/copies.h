// Tells the operator about standbys, archives and backups before a recovery that can lose writes.
#pragma once

#include "cmd/zkctl/tool.h"

namespace cantle::recovery {

// Prints to stderr. A failure to read the jobs is printed too, and does not stop the recovery.
void warn_about_copies(zkctl::Tool& tool);

}  // namespace cantle::recovery
