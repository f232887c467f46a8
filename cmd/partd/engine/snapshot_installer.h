// SnapshotInstaller: receives a snapshot beside a quorum replica, then replaces the replica with it.
#pragma once

#include <memory>

#include "cmd/partd/engine/environment.h"
#include "lib/common/model/messages/quorum_snapshot.h"

namespace cantle::store {

class SnapshotInstaller {
 public:
  SnapshotInstaller(const Environment& env, Catalog& catalog, Journal& journal, Health& health, JournalQueue& queue,
                    IndexWriter& index_writer, Deduplication& deduplication, LogTrash& log_trash, QuorumTails& tails,
                    Applier& applier, Checkpoints& checkpoints)
      : env_(env),
        catalog_(catalog),
        journal_(journal),
        health_(health),
        queue_(queue),
        index_writer_(index_writer),
        deduplication_(deduplication),
        log_trash_(log_trash),
        tails_(tails),
        applier_(applier),
        checkpoints_(checkpoints) {}

  // Stores a part in the new replica; durable when `done` is called. A part of another snapshot starts over, and one
  // that is already stored is only confirmed. invalid: it does not follow the stored parts.
  base::Status refill(const model::PartitionId& partition, model::QuorumSnapshotPart part, Done done);
  // Replaces the old replica with the new one in one transaction. The log begins after the snapshot's point, promises
  // stay, and uncommitted blocks of the old log go to the trash. A replica that was not intact stays so until
  // Tenures::mark_whole(), because it may have confirmed more than the snapshot has.
  //   invalid      the snapshot is not complete
  //   conflict     the local log must be kept, because it has a later epoch or more of the same one
  //   unavailable  retry after retry_after_ms
  base::Status install(const model::PartitionId& partition, Done done);

 private:
  void install_now(const std::shared_ptr<Log>& log, Done done);
  void installed(Log& log, const TenureRow& row);

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  JournalQueue& queue_;
  IndexWriter& index_writer_;
  Deduplication& deduplication_;
  LogTrash& log_trash_;
  QuorumTails& tails_;
  Applier& applier_;
  Checkpoints& checkpoints_;
};

}  // namespace cantle::store
