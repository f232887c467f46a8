// partc archive --list and --verify.
#pragma once

#include "cmd/partc-backup/archive/archive.h"
#include "lib/control/partc/tool.h"

namespace cantle::backup {

// The exit status of a check. Only damage gives status 2, not an unreachable remote or a newer format.
int check_status(const std::vector<base::Error>& findings);

// Prints the periods in which each table can be restored, and returns the exit status.
base::Result<int> list_archive(partc::Tool& tool, Archive archive, bool verify);

}  // namespace cantle::backup
