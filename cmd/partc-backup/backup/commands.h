// partc backup, partc archive and partc restore.
#pragma once

#include "cmd/partc-backup/backup/manifest.h"
#include "cmd/partc-backup/jobs.h"
#include "lib/control/partc/tool.h"

namespace cantle::backup {

struct BackupFlags : partc::CommonFlags {
  std::string directory;  // empty: `table` names a directory, to verify or for --all
  bool full = false, verify = false, progress = false, all = false;
  std::string keep{};
  partc::JobFlags job{};
  uint32_t range_mib = kRangeMibDefault;
  std::string reread_within = "0s";
};
base::Result<int> run_backup(partc::Tool& tool, const BackupFlags& flags);

struct ArchiveFlags : partc::CommonFlags {
  std::string directory;
  std::vector<std::string> tables;  // empty: all
  std::string interval = "10s", backup_every = "24h", keep = "7d";
  bool once = false, list = false, verify = false;
  partc::JobFlags job{};
  uint32_t range_mib = kRangeMibDefault;
  std::string reread_within = "0s";
};
base::Result<int> run_archive(partc::Tool& tool, const ArchiveFlags& flags);

struct RestoreFlags : partc::CommonFlags {
  std::string directory, replication;
  uint64_t number = 0;    // 0: the newest backup
  uint32_t replicas = 0;  // 0: as in the backup
  bool verify = false, progress = false;
  std::optional<std::string> at{}, prefix{};
  std::vector<std::string> tables{};  // in the archive; empty: all
  bool at_or_before = false;          // `at` may select any earlier instant
  bool accept_inconsistent = false, accept_unfenced = false;
  bool clear_ttl = false;
  bool check = false;  // only read the source, without a cluster
};
base::Result<int> run_restore(partc::Tool& tool, const RestoreFlags& flags);

}  // namespace cantle::backup
