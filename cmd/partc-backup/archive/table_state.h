// TableState: the records of one table at one instant, as a backup and the changes after it.
#pragma once

#include "cmd/partc-backup/backup/directory.h"
#include "cmd/partc-backup/backup/segment.h"

namespace cantle::backup {

class Archive;

struct TableState {
  Directory directory;
  Manifest manifest;
  std::vector<DataReader> changes{};  // after the backup, newest first
  uint64_t instant_ms = 0;            // 0: unknown
  std::string prefix{};
  bool marked = manifest.instant_ms != 0 && manifest.consistent;  // a quorum table was cut at a mark
  std::shared_ptr<const void> pin{};

  // True if it holds only whole transactions, at one instant.
  bool consistent() const {
    return marked && !manifest.standby && manifest.table.replication == model::Replication::quorum;
  }
  // Reads and checks every byte, and passes the selected records to `sink` in key order.
  base::Status for_each(const RecordSink& sink) const;
};

// Opens some of the segment's tables, and reads their changes into temporary files.
base::Result<std::vector<TableState>> load_tables(const Archive& archive, const Segment& segment,
                                                  const std::vector<SegmentTable>& tables, const std::string& prefix);

}  // namespace cantle::backup
