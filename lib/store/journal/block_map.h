// BlockMap: the positions of every log's blocks in a contiguous part of one journal segment.
// LogCursor: reads one log through such maps, without reading other logs' blocks.
//
// A map includes truncated blocks and those of earlier replicas. LogWalk filters them and verifies all that it reads.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/common/base/footprint.h"
#include "lib/store/journal/log_walk.h"

namespace cantle::store {

constexpr uint64_t kMappedSegmentMax = uint64_t{16} << 30;

// Adjacent frames of one log.
struct FrameRun {
  model::Lsn highest;           // in this run and the log's earlier ones, so it ascends despite truncations
  uint32_t begin = 0, end = 0;  // segment offsets, in units of kFrameAlign
};

// An immutable array, in memory or in a temporary file. With neither, readers scan the whole part.
struct FrameRuns {
  std::shared_ptr<const std::vector<FrameRun>> memory;
  std::shared_ptr<File> file;
  uint64_t offset = 0;
  // Empty if they cannot be read.
  std::vector<FrameRun> read(size_t first, size_t count) const;
};

// Writes runs to unlinked temporary files. A file is freed with its last runs. One thread at a time.
class RunSpiller {
 public:
  RunSpiller(Disk& disk, std::string path) : disk_(disk), path_(std::move(path)) {}
  base::Result<FrameRuns> write(const std::vector<FrameRun>& runs);

 private:
  Disk& disk_;
  std::string path_;
  std::weak_ptr<File> file_;
  uint64_t size_ = 0;
};

// Self-contained, so any thread may run it.
struct LogCursor {
  struct Part {
    JournalPosition begin, end;
    FrameRuns runs{};
    size_t first = 0, count = 0;  // of `runs`
  };
  LogWalk walk;             // `at` and `end` are unused
  std::vector<Part> parts;  // newest first
  LogIndex truncations;
  EpochTable epochs;

  base::Status run(const LogWalk::Open& open, bool payload, const LogWalk::Each& each) const;
  // Visits the byte ranges that may hold `walk.from` or a later block, in journal order, until `visit` returns false.
  using Visit = std::function<bool(const JournalPosition& begin, const JournalPosition& end)>;
  void each_range(const Visit& visit) const;
};

class BlockMap {
 public:
  explicit BlockMap(const JournalPosition& begin = {}) : begin_(begin), end_(begin) {}
  // Maps a segment from its start to `end`, skipping damaged frames. The result is sealed.
  static base::Result<BlockMap> scan(Disk& disk, const JournalPosition& end);

  void add(const Frame& frame);  // in journal order, until seal()
  void seal();
  void replace_runs(FrameRuns runs) { runs_ = std::move(runs); }

  // Whether the partition has a block here that starts at or before `lsn`.
  bool reaches(const model::PartitionId& partition, model::Lsn lsn) const;
  void add_to(LogCursor& cursor) const;
  void raise_last_lsns(std::map<model::PartitionId, model::Lsn>& last) const;

  const JournalPosition& begin() const { return begin_; }
  const JournalPosition& end() const { return end_; }
  const FrameRuns& runs() const { return runs_; }
  size_t run_count() const { return run_count_; }
  size_t run_bytes() const { return runs_.memory ? run_count_ * sizeof(FrameRun) : 0; }
  size_t bytes() const;  // of memory, once sealed
  void footprint(const model::PartitionId& partition, base::Footprint& f) const;

 private:
  struct Growing {
    model::Lsn lowest{UINT64_MAX};
    std::vector<FrameRun> runs;
  };
  struct Entry {
    model::PartitionId partition;
    model::Lsn lowest, highest;
    uint32_t first = 0, count = 0;  // of `runs_`
  };
  struct Truncation {
    model::PartitionId partition;
    model::Lsn keep;
    JournalPosition at;
  };
  const Entry* find(const model::PartitionId& partition) const;

  JournalPosition begin_, end_;
  absl::flat_hash_map<model::PartitionId, Growing> growing_;  // before seal()
  std::vector<Entry> entries_;                                // after seal(); sorted
  FrameRuns runs_;
  size_t run_count_ = 0;
  std::vector<Truncation> truncations_;
};

}  // namespace cantle::store
