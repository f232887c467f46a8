// TableBackup: one backup of one table, while it is being made. It exists for readers once it is committed.
#pragma once

#include "cmd/partc/backup/capture.h"
#include "cmd/partc/backup/directory.h"
#include "cmd/partc/tool.h"

namespace cantle::backup {

class TableBackup {
 public:
  struct Options {
    bool full = false, progress = false;
    bool versions = false;  // store the versions of a push table's records
    model::Level level = model::Level::unspecified;
    base::Duration timeout{};
    Tick tick = base::ok;
  };

  // Locks the directory and checks the backup that the new one builds on.
  static base::Result<std::unique_ptr<TableBackup>> open(client::MapPtr map, const std::string& path, Options options);
  TableBackup(client::MapPtr map, Directory directory, Options options);
  ~TableBackup();
  TableBackup(const TableBackup&) = delete;
  TableBackup& operator=(const TableBackup&) = delete;

  base::Status scan(partc::Tool& tool);
  // Applies the changes from before the scan up to a later instant.
  base::Status roll_forward(const ChangeSet& changes, uint64_t instant_ms);
  base::Status verify() const;
  base::Status commit();
  const Manifest& manifest() const { return manifest_; }

 private:
  base::Status choose_base();
  base::Status write_data(const std::function<base::Status(ChainWriter&)>& fill);

  client::MapPtr map_;
  Directory directory_;
  Options options_;
  Manifest manifest_;
  bool committed_ = false;
};

base::Status verify_backup(const Directory& directory, const Manifest& manifest, bool progress,
                           const Tick& tick = base::ok);

}  // namespace cantle::backup
