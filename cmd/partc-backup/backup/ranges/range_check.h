// Checks the files that a backup of format 2 takes over from earlier runs.
#pragma once

#include "cmd/partc-backup/backup/directory.h"
#include "cmd/partc-backup/backup/logic/reread.h"

namespace cantle::backup {

// Checks the size of every file, and the contents of the ranges that are due. If anything is damaged, it checks all
// ranges, because damage rarely hits only one file. Each damaged range loses its files and is added to the manifest's
// unread keys. Returns one error for each such range.
//
// A range is read unless the storage reports the same checksums as when it was last read.
base::Result<std::vector<base::Error>> drop_damaged_ranges(const Directory& directory, Manifest& manifest,
                                                           const RereadTimes& times, bool progress);
// Makes drop_damaged_ranges() read every range that it checks.
void forget_checksums(Manifest& manifest);

}  // namespace cantle::backup
