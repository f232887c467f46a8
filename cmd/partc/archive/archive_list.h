// partc archive --list and --verify.
#pragma once

#include "cmd/partc/archive/archive.h"
#include "cmd/partc/tool.h"

namespace cantle::backup {

// Prints the periods in which each table can be restored, and returns the exit status.
base::Result<int> list_archive(partc::Tool& tool, Archive archive, bool verify);

}  // namespace cantle::backup
