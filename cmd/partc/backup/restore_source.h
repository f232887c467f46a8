// The states of tables that a restore reads from a backup directory or an archive.
#pragma once

#include "cmd/partc/backup/change_set.h"
#include "cmd/partc/backup/commands.h"
#include "cmd/partc/backup/directory.h"

namespace cantle::backup {

struct RestoreSource {
  Directory directory;
  Manifest manifest;
  std::vector<DataReader> changes{};  // after the backup, newest first
  uint64_t instant_ms = 0;            // 0: unknown
  std::string prefix{};

  // Reads and checks every byte, and passes the selected records to `sink` in key order.
  base::Status for_each(const RecordSink& sink) const;
};

// The tables that the flags select, all at the same instant. Every segment that they need has been checked.
base::Result<std::vector<RestoreSource>> open_sources(partc::Tool& tool, const RestoreFlags& flags);

}  // namespace cantle::backup
