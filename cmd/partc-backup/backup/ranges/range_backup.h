// RangeBackup: brings the ranges of a backup of format 2 up to date with the table, and saves its progress.
//
// It starts from the ranges of the base or of an interrupted run, and treats both alike. The invariant is that each key
// outside `unread` has a value that it had at or after the manifest's `positions`. Such a key is therefore current if
// its partition is still at that position, and becomes current when the changes since then are applied.
// A repair changes records without the log, so the positions count only while the table's repair stamp is the same.
//
// The unread keys are read before the changed ones, so a run that resumes gets further however much has changed.
#pragma once

#include "cmd/partc-backup/backup/directory.h"
#include "cmd/partc-backup/backup/logic/changed_keys.h"
#include "cmd/partc-backup/backup/meter.h"
#include "cmd/partc-backup/backup/ranges/range_writer.h"
#include "cmd/partc-backup/backup/table_reader.h"
#include "lib/control/changes/change_set.h"
#include "lib/control/partc/tool.h"

namespace cantle::backup {

class RangeBackup {
 public:
  struct Options {
    bool versions = false, progress = false;
    bool read_base = false;  // do not rely on the storage's checksums
    base::Duration timeout{};
    base::Duration reread_within{};  // 0: check all earlier files
    // Fails once the changes during the scan are no longer collected, so that roll_forward() is not possible.
    std::function<base::Status()> staging = base::ok;
  };
  // `manifest` describes the new backup. Sets its number and ranges, from an interrupted run if possible, and otherwise
  // from `base`, which may be null, and checks their files. Does not own `directory` and `manifest`.
  static base::Result<std::unique_ptr<RangeBackup>> open(Directory& directory, Manifest& manifest, const Manifest* base,
                                                         const Options& options);
  RangeBackup(Directory& directory, Manifest& manifest, const Options& options);

  // Afterwards, each key has a value that it had during this call, unless staging has failed. Then it either returns
  // that error, or leaves changed keys to replay().
  base::Status scan(partc::Tool& tool, const client::MapPtr& map, TableReader& table);
  // Applies the changes from before scan() up to a mark. `positions` is the mark's cursor, or empty.
  base::Status roll_forward(const ChangeSet& changes, const std::string& positions);
  // Instead of roll_forward(): reads the changes up to `mark` from the journals. feed_lost: they are gone.
  base::Status replay(client::Client& client, const client::MapPtr& map, const model::Mark& mark, uint64_t batch_bytes);
  // Returns `status`, after discarding the progress if the error would otherwise repeat.
  base::Status checked(base::Status status);
  // True if it has failed because of a damaged file. A run that reads all earlier files replaces that.
  bool found_damage() const { return found_damage_; }

 private:
  void report_damage(partc::Tool& tool);
  base::Status scan_quorum(partc::Tool& tool, const client::MapPtr& map, TableReader& table, Meter& meter);
  base::Status scan_push(partc::Tool& tool, const client::MapPtr& map, TableReader& table, Meter& meter);
  base::Result<std::optional<ChangeSet>> changes_until(client::Client& client, const client::MapPtr& map,
                                                       const model::Mark& mark);
  base::Status apply(const ChangeSet& changes, bool saves_progress);
  base::Status read_unread(TableReader& table, Meter& meter);
  base::Status range_stored();
  uint64_t range_bytes() const { return uint64_t{manifest_.range_mib} << 20; }

  Directory& directory_;
  storage::Storage& folder_;
  Manifest& manifest_;
  Options options_;
  size_t unsaved_ranges_ = 0;
  std::vector<base::Error> damage_;  // of the ranges that open() has dropped
  bool resumed_ = false, found_damage_ = false;
};

}  // namespace cantle::backup
