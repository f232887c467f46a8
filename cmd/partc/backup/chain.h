// A chain is a full backup and the incremental backups on top of it. ChainReader merges it into the table's records;
// ChainWriter compares a table with it to produce the next backup. Copy either one to save its position.
#pragma once

#include <vector>

#include "cmd/partc/backup/data_file.h"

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
  size_t length() const { return files_.size(); }

 private:
  base::Status find_live();

  std::vector<DataReader> files_;
  size_t current_ = 0;
  bool with_deletes_ = false;
};

// A key that is in the chain but not in the table is recorded as deleted, so no tombstones are needed.
class ChainWriter {
 public:
  // An empty `previous` gives a full backup.
  ChainWriter(ChainReader previous, DataWriter out) : previous_(std::move(previous)), out_(std::move(out)) {}

  // Takes every live record of the table, in key order.
  base::Status add(const Record& record);
  // Sets the manifest's counts and data summary.
  base::Status finish(Manifest& manifest);
  uint64_t records() const { return records_; }

 private:
  // Writes the changes up to and including `record`, or all remaining deletes if it is null.
  base::Status write_changes(const Record* record);

  ChainReader previous_;
  DataWriter out_;
  std::string last_key_;
  uint64_t records_ = 0, puts_ = 0, deletes_ = 0;
  bool has_ttl_ = false;
};

}  // namespace cantle::backup
