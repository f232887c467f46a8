// Reads backups of format 2. Only the files of one range are open, or staged, at a time.
#pragma once

#include "cmd/partc-backup/backup/manifest.h"
#include "cmd/partc-backup/storage/storage.h"
#include "lib/control/changes/chain.h"

namespace cantle::backup {

// The live records of one range, in key order. The files are known to match the manifest only once the end is reached.
class RangeReader {
 public:
  // The reader starts at the first record. corrupt: a file is missing or damaged.
  static base::Result<RangeReader> open(storage::Storage& folder, const Manifest& manifest, size_t index);

  // Null at the end.
  const Record* record() const { return chain_.record(); }
  base::Status next();

 private:
  base::Status skip_other_keys();

  storage::Storage* folder_ = nullptr;
  ChainReader chain_;
  model::Interval keys_;
  uint64_t expected_ = 0, found_ = 0, steps_ = 0;
};

// Passes all live records to `sink` in key order, after applying `changes`, which includes deletes.
base::Status read_ranges(storage::Storage& folder, const Manifest& manifest, ChainReader changes,
                         const RecordSink& sink);
// Reads and checks all files of one range.
base::Status verify_range(storage::Storage& folder, const Manifest& manifest, size_t index);
// Reads and checks the ranges to which this backup has added a file.
base::Status verify_new_ranges(storage::Storage& folder, const Manifest& manifest);

}  // namespace cantle::backup
