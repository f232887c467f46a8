// Snapshots: serves snapshots of quorum replicas to other servers.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "lib/common/model/cut.h"
#include "lib/common/model/messages/quorum_snapshot.h"
#include "lib/store/index/rows.h"

namespace cantle::store {

constexpr size_t kSnapshotsMax = 4;                                 // open at once
constexpr base::Duration kSnapshotIdle = std::chrono::seconds(10);  // a snapshot is closed this long after its last use
constexpr base::Duration kSnapshotLog = std::chrono::seconds(60);   // the log after it is kept for longer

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

  // Reads about `bytes` after `place` on a read thread. If place.snapshot is 0, opens a snapshot of the current index.
  // The log outlasts the snapshot, so that the receiver can catch up from it.
  //   not_found   no such replica, or the snapshot was closed; start again
  //   overloaded  kSnapshotsMax are open, or the previous part is still being read
  //   corrupt     the replica is not intact
  void read_snapshot(const model::PartitionId& partition, const model::SnapshotPlace& place, uint32_t bytes,
                     std::function<void(base::Result<model::QuorumSnapshotPart>)> done);

  // For the other parts of the engine.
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
