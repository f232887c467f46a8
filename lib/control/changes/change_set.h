// ChangeSet: the last change of each key, in key order and in bounded memory. What does not fit goes to temporary
// files.
#pragma once

#include <map>

#include "lib/control/changes/chain.h"

namespace cantle::backup {

// For all change sets of a process that are being filled.
constexpr size_t kChangeMemory = size_t{32} << 20;

class ChangeSet {
 public:
  explicit ChangeSet(std::string scratch_directory) : directory_(std::move(scratch_directory)) {}

  // Replaces the key's earlier change, unless that outranks it.
  base::Status add(const Record& record);
  bool empty() const { return memory_.empty() && runs_.empty(); }
  size_t memory() const { return bytes_; }
  uint64_t file_bytes() const;
  // Moves the changes that are in memory to a file.
  base::Status spill();
  // Newest first, for ChainReader.
  base::Result<std::vector<DataReader>> files() const;
  // Includes deletes.
  base::Status for_each(const RecordSink& sink) const;

 private:
  struct Change {
    std::optional<std::string> value;
    base::WallMs expires_ms = 0;
    model::Version version;
    Record record(std::string_view key) const { return {key, value, expires_ms, version}; }
  };
  struct Run {
    DataReader file;
    size_t level = 0;  // number of merges that led to it
  };
  using Producer = std::function<base::Status(const RecordSink&)>;
  base::Status each_in_memory(const RecordSink& sink) const;
  base::Result<DataReader> write_run(const Producer& records) const;

  std::string directory_;
  std::map<std::string, Change, std::less<>> memory_;
  size_t bytes_ = 0;
  std::vector<Run> runs_;  // oldest first
};

}  // namespace cantle::backup
