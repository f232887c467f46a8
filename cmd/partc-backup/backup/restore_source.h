// Chooses what a restore reads from a backup directory or an archive.
#pragma once

#include "cmd/partc-backup/archive/table_state.h"
#include "cmd/partc-backup/commands.h"

namespace cantle::backup {

using RestoreSource = TableState;

// True for a backup that an archiver took, which is from no single instant without the changes after it.
bool needs_segments(const Manifest& manifest);

// The tables that the flags select, all at the same instant. Every segment that they need has been checked, and every
// data file is open. Warns about what the instant does not cover. The result must not outlive the tool.
base::Result<std::vector<RestoreSource>> open_sources(partc::Tool& tool, const RestoreFlags& flags);

}  // namespace cantle::backup
