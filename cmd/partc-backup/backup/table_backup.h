// TableBackup: one backup of one table, while it is being made. It exists for readers once it is committed.
#pragma once

#include "cmd/partc-backup/backup/directory.h"
#include "cmd/partc-backup/backup/ranges/range_backup.h"
#include "lib/control/changes/change_set.h"
#include "lib/control/partc/command_line.h"
#include "lib/control/partc/key_audit.h"
#include "lib/control/partc/tool.h"

namespace cantle::backup {

class TableBackup {
 public:
  struct Options {
    model::ClusterUuid cluster{};
    bool in_archive = false, full = false, progress = false;
    bool versions = false;  // store the versions of a push table's records
    model::Level level = model::Level::unspecified;
    base::Duration timeout{};
    uint32_t range_mib = kRangeMibDefault;
    bool read_base = false;  // read all files of the base, even if their checksums or age would do
    // If not 0, it checks only the earlier files that were not checked for this long, and a share of the others.
    base::Duration reread_within{};
    std::function<base::Status()> staging = base::ok;  // see RangeBackup
  };

  // Locks the directory and checks the backup that the new one builds on.
  static base::Result<std::unique_ptr<TableBackup>> open(client::MapPtr map, const StoragePtr& folder,
                                                         const Options& options);
  TableBackup(client::MapPtr map, StoragePtr folder, Directory directory, const Options& options);
  TableBackup(const TableBackup&) = delete;
  TableBackup& operator=(const TableBackup&) = delete;

  base::Status scan(partc::Tool& tool);
  // Applies the changes from before the scan up to a later instant, whose watch cursor is `cursor`.
  base::Status roll_forward(const ChangeSet& changes, uint64_t instant_ms, bool standby,
                            const std::string& cursor = "");
  // Before roll_forward(), if staging has failed: applies the changes up to `mark` from the journals.
  base::Status replay(partc::Tool& tool, const model::Mark& mark, uint64_t batch_bytes);
  void set_options(const std::map<std::string, std::string>& options) { manifest_.table.options = options; }
  // With `verify`, reads the stored data back first.
  base::Status commit(bool verify);

  const Manifest& manifest() const { return manifest_; }
  const partc::DamagedKeys& damaged_keys() const { return damaged_keys_; }  // found by commit()
  // True if it has failed because of a damaged file. Another backup with `read_base` replaces that.
  bool found_damage() const { return ranges_->found_damage(); }
  // Of the newest earlier backup; 0 if unknown.
  uint64_t previous_instant_ms() const { return previous_instant_ms_; }

 private:
  base::Status choose_base();
  base::Status check_owner(const Manifest& earlier) const;

  client::MapPtr map_;
  StoragePtr folder_;
  Directory directory_;
  Options options_;
  Manifest manifest_;
  std::optional<Manifest> base_;
  std::optional<base::Error> base_damage_;  // why this backup is a full one
  uint64_t previous_instant_ms_ = 0;
  std::unique_ptr<RangeBackup> ranges_;
  partc::DamagedKeys damaged_keys_;
};

// usage: the value of --backup-range-mib is 0.
base::Status check_range_mib(uint32_t mib);
// True if the backup is of this table on its current timeline.
bool is_same_history(const Manifest& manifest, const model::Metadata& map);
// Reads the whole backup, and checks its Redis keys. Damaged keys do not keep the others from being restored.
// `intact` is a backup that has passed this check. If it is the base, the ranges that they share may be skipped.
base::Result<partc::DamagedKeys> audit_backup(const Directory& directory, const Manifest& manifest, bool progress,
                                              const Manifest* intact = nullptr);

}  // namespace cantle::backup
