// Snapshots: serves snapshots of quorum replicas to other servers.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"

namespace cantle::store {

// A snapshot that somebody pulls, part after part.
struct OpenSnapshot {
  std::shared_ptr<Index> index;    // the reader's: a read may still be under way when the engine is gone
  std::shared_ptr<Reader> reader;  // null: it is closed, and only the log behind it is kept
  model::PartitionId partition;
  std::vector<Part> parts;
  std::vector<SeriesOrigin> series;  // whose rows are joined
  model::LogPoint at;
  std::vector<model::EpochStart> epochs;
  std::vector<model::CutMark> cuts;  // up to there
  uint64_t log_time_ms = 0;
  uint64_t log_segment = UINT64_MAX;  // recovery's and the pipe's, behind `at`
  base::Instant asked{};
  bool reading = false;
  // When all of it was read, the reader goes; the last part stays, for one whose answer was lost.
  std::optional<std::pair<model::SnapshotPlace, model::QuorumSnapshotPart>> last;
  std::optional<uint64_t> fence;  // at `at`
  base::Instant opened{};
};

class Snapshots {
 public:
  Snapshots(const Environment& env, Catalog& catalog, Health& health) : env_(env), catalog_(catalog), health_(health) {}

  void read_snapshot(const model::PartitionId& partition, const model::SnapshotPlace& place, uint32_t bytes,
                     std::function<void(base::Result<model::QuorumSnapshotPart>)> done);
  void expire_snapshots();

  const std::map<uint64_t, OpenSnapshot>& all() const { return snapshots_; }

 private:
  base::Result<OpenSnapshot> open_snapshot(const model::PartitionId& partition);
  base::Result<std::pair<uint64_t, OpenSnapshot*>> find_snapshot(const model::PartitionId& partition, uint64_t number);

  const Environment& env_;
  Catalog& catalog_;
  Health& health_;

  std::map<uint64_t, OpenSnapshot> snapshots_;
  uint64_t last_snapshot_ = 0;
};

}  // namespace cantle::store
