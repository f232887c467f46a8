// Segments on disk.
#pragma once

#include "cmd/partc-backup/backup/segment.h"
#include "lib/control/changes/change_set.h"

namespace cantle::storage {
class Storage;
}

namespace cantle::backup {

// A segment that is not stored yet.
struct Cut {
  Segment segment;
  std::vector<ChangeSet> changes;  // one per table, or none
  base::Instant taken{};           // the instant on this host's steady clock
};

// Replaces the file atomically, and sets the sizes and checksums in the segment.
base::Status write_segment(const std::string& path, Cut& cut);
base::Status write_segment(storage::Storage& folder, const std::string& name, Cut& cut);

}  // namespace cantle::backup
