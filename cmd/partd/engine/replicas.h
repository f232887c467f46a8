// Replicas: looks up the local replicas and their log positions. It changes nothing and never reads the disk.
//
// A partition ID names the partition's live replica. Without one, the result is empty or zero.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "lib/common/model/block.h"
#include "lib/common/model/horizon.h"
#include "lib/common/model/messages/quorum_snapshot.h"
#include "lib/store/index/tenure.h"

namespace cantle::store {

class Replicas {
 public:
  explicit Replicas(const Catalog& catalog) : catalog_(catalog) {}

  std::vector<Tenure> all() const;  // except those in the trash
  std::optional<Tenure> find(const model::PartitionId& partition) const;
  std::optional<Tenure> find(const TenureId& id) const;  // live or set aside
  // Valid until the next loop iteration.
  const model::TombstoneState& tombstone_state(const model::PartitionId& partition) const;
  // The highest version in the log or the superblock. New versions must be above it.
  model::Version highest_version() const;

  std::optional<model::LogPoint> log_end(const model::PartitionId& partition) const;  // appended
  std::optional<model::LogPoint> durable(const model::PartitionId& partition) const;
  model::Lsn visible(const model::PartitionId& partition) const;                      // to reads
  std::optional<model::LogPoint> applied(const model::PartitionId& partition) const;  // to the index

  // Quorum tables only. The log time and the fence (lib/common/model/fence.h) are those at visible().
  uint64_t log_time_ms(const model::PartitionId& partition) const;
  uint64_t fence(const model::PartitionId& partition) const;
  // Earlier blocks cannot be read, even if the journal has them. 0 if the log is empty.
  model::Lsn oldest_epoch_start(const model::PartitionId& partition) const;
  // How much of a snapshot SnapshotInstaller::refill() has stored.
  model::SnapshotPlace refilled(const model::PartitionId& partition) const;

 private:
  const Catalog& catalog_;
};

}  // namespace cantle::store
