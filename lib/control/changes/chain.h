// ChainReader: merges data files, such as a full backup and the incremental backups on top of it, into one stream.
#pragma once

#include <vector>

#include "lib/control/changes/data_file.h"

namespace cantle::backup {

constexpr size_t kChainMax = 32;  // bounds memory and restore time

class ChainReader {
 public:
  // `files` is newest first. The reader starts at the first record.
  static base::Result<ChainReader> open(std::vector<DataReader> files, bool with_deletes = false);

  // Null at the end. A delete only if those were asked for.
  const Record* record() const { return current_ < files_.size() ? files_[current_].record() : nullptr; }
  base::Status next();
  base::Status for_each(const RecordSink& sink);

 private:
  base::Status find_live();

  std::vector<DataReader> files_;
  size_t current_ = 0;
  bool with_deletes_ = false;
};

}  // namespace cantle::backup
