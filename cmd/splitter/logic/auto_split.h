// AutoSplit decides which partitions of one table to split or merge, from periodic measurements.
//
// Invariants
//   * With those already in the map, at most kConcurrentMax operations run, and no partition is in two.
//   * A split needs measurements from a majority of the replicas, a merge from all of them.
//   * Neighbours are merged only after each stayed below a third of both thresholds for the cooldown. The result is
//     thus below the thresholds, and it is not split before another cooldown has passed.
//   * A table that sets neither threshold is never merged, so that a layout made by hand is kept.
//   * A hash table is split into the buckets that buckets_per_server asks for. Merges leave twice as many, so that a
//     server that leaves and returns undoes nothing.
//   * Losing the state only delays decisions: a restarted daemon needs nothing from its predecessor.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "lib/common/base/backoff.h"
#include "lib/common/base/time.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::proto {
namespace auto_split {

constexpr size_t kConcurrentMax = 4;
constexpr size_t kPartitionsMax = 16384;
constexpr uint32_t kHotMeasurements = 3;  // in a row, so that a burst splits nothing
constexpr uint64_t kHotRecordsMin = 100;  // ends the splitting around a single hot key
constexpr base::Duration kRetryFirst = std::chrono::seconds(2), kRetryMax = std::chrono::minutes(10);

struct ReplicaLoad {
  uint64_t bytes = 0;
  std::optional<uint64_t> records;  // empty: not counted yet, and `bytes` is an estimate
  model::Lsn end;                   // grows by one for each record written
};

struct Measured {
  base::Instant now;
  std::shared_ptr<const model::Metadata> map;
  std::map<model::AssignmentId, ReplicaLoad> replicas;  // those that are serving and answered
  uint64_t servers = 0;                                 // that may hold replicas, even if they are down
};
// Adds the load of another table in the same distribution group. A replica without a counterpart there, as during a
// split, counts as not measured.
void add_secondary(Measured& primary, const Measured& secondary);

// A Split, or a Merge whose `low` this is, did not finish.
struct Failed {
  base::Instant now;
  model::PartitionId partition;
  std::string reason;
};
using Input = std::variant<Measured, Failed>;

struct Split {
  model::PartitionId partition;
  uint64_t bytes = 0, writes = 0;  // as measured; writes per second
};
struct Merge {
  model::PartitionId low, high;
};
// Emitted once, until the reason changes.
struct Warn {
  model::PartitionId partition;
  std::string reason;
};
using Effects = std::vector<std::variant<Split, Merge, Warn>>;

}  // namespace auto_split

class AutoSplit {
 public:
  auto_split::Effects step(const auto_split::Input& input);

 private:
  struct Policy;
  struct State {
    base::Instant first_seen, retry_at;
    base::Backoff backoff{auto_split::kRetryFirst, auto_split::kRetryMax};
    std::string warned;
    bool measured = false;
    uint64_t bytes = 0, records = 0, writes = 0;
    uint32_t hot = 0;  // consecutive measurements above split_writes
    std::optional<base::Instant> quiet_since;
  };

  void on(const auto_split::Measured& in, auto_split::Effects& out);
  void on(const auto_split::Failed& in, auto_split::Effects& out);
  void measure(const auto_split::Measured& in, const Policy& policy, const model::Partition& p, State& state) const;
  size_t add_splits(const auto_split::Measured& in, const Policy& policy, size_t room, auto_split::Effects& out);
  void add_merges(const auto_split::Measured& in, const Policy& policy, size_t room, auto_split::Effects& out) const;
  void warn(const model::PartitionId& partition, const std::string& reason, auto_split::Effects& out);

  std::map<model::PartitionId, State> partitions_;
  auto_split::Measured previous_;
};

}  // namespace cantle::proto
