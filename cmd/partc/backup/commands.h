// partc backup and partc restore.
#pragma once

#include "cmd/partc/tool.h"

namespace cantle::backup {

struct BackupFlags : partc::CommonFlags {
  std::string directory;  // empty: `table` names a directory to verify
  bool full = false, verify = false, progress = false;
};
base::Result<int> run_backup(partc::Tool& tool, const BackupFlags& flags);

struct RestoreFlags : partc::CommonFlags {
  std::string directory, replication;
  uint64_t number = 0;    // 0: the newest backup
  uint32_t replicas = 0;  // 0: as in the backup
  bool verify = false, progress = false;
};
base::Result<int> run_restore(partc::Tool& tool, const RestoreFlags& flags);

}  // namespace cantle::backup
