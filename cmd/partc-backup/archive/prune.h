// Pruning: removes what an archive no longer needs, but never the last good copy of anything.
#pragma once

#include "cmd/partc-backup/archive/archive.h"

namespace cantle::backup {

struct PruneOptions {
  uint64_t keep_ms = 0;  // the state at this time and all later ones stay
  // Proves that the newest instant can be restored, before anything is removed. Gets the tables that will lose backups.
  std::function<base::Status(const std::vector<std::string>&)> verify;
  std::function<void(const std::string&)> notify;
};

// Keeps pinned instants, and first saves the last state of each dropped table and abandoned timeline as a FinalBackup.
// No backup into the archive may be in progress.
base::Status prune(Archive& archive, const PruneOptions& options);

}  // namespace cantle::backup
