// SnapshotInstaller: receives a snapshot beside a quorum replica, then replaces the replica with it.
#pragma once

#include <memory>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "cmd/partd/engine/log/deduplication.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/log_trash.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "lib/store/journal/journal.h"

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

  base::Status refill(const model::PartitionId& partition, model::QuorumSnapshotPart part, Done done);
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
