// The subcommands of partc that this program runs. Each returns the exit status.
#pragma once

#include "lib/control/partc/command_line.h"

namespace cantle::backup {
base::Result<int> run_backup(partc::Tool& tool, const BackupFlags& flags);
base::Result<int> run_archive(partc::Tool& tool, const ArchiveFlags& flags);
base::Result<int> run_restore(partc::Tool& tool, const RestoreFlags& flags);
}  // namespace cantle::backup

namespace cantle::mirror {
// Keeps quorum tables current in a second cluster, and changes the roles of the two.
base::Result<int> run_mirror(partc::Tool& tool, const MirrorFlags& flags);
}  // namespace cantle::mirror
