// Sweeper: paged passes that select or erase index rows, and the stored state of tombstone collection.
// Rows are selected on a read thread, so a page with nothing to erase costs no write transaction.
#pragma once

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/log/checkpoints.h"

namespace cantle::store {

class Sweeper {
 public:
  Sweeper(const Environment& env, Catalog& catalog, RecordCache& cache, IndexWriter& index_writer, Readers& readers,
          Applier& applier, Checkpoints& checkpoints)
      : env_(env),
        catalog_(catalog),
        cache_(cache),
        index_writer_(index_writer),
        readers_(readers),
        applier_(applier),
        checkpoints_(checkpoints) {}

  void sweep(const model::PartitionId& partition, Engine::Sweep step, Engine::Swept done);
  std::vector<model::PartitionId> with_tombstones() const;
  std::vector<model::PartitionId> with_tombstone_per(uint64_t records) const;
  std::map<model::PartitionId, Expiring> expiring() const;
  void change_state(const model::PartitionId& partition, Engine::TombstoneChange change, Done done);
  void note_erased(const model::PartitionId& partition, model::Lsn lsn);
  // The keys are replaced from a peer, which may have collected their tombstones up to `lsn`.
  void note_replaced(const model::PartitionId& partition, const model::Interval& keys, model::Lsn lsn);
  model::Lsn erased_through(const model::PartitionId& partition) const;
  model::Lsn erased_through(const model::PartitionId& partition, const model::Interval& keys) const;

 private:
  struct Work;
  struct Erased {
    model::LogPoint log_start;  // a snapshot starts a new log, which can have lower LSNs after a forced recovery
    model::Lsn anywhere{};
    // The latest repairs, oldest first. Listed by range, so that concurrent repairs do not cancel each other.
    std::vector<std::pair<model::Interval, model::Lsn>> replaced{};
  };
  Erased& erased_of(const Log& log);
  const Erased* find_erased(const Log* log) const;
  void select(const std::shared_ptr<Work>& work);
  void erase(const std::shared_ptr<Work>& work);

  const Environment& env_;
  Catalog& catalog_;
  RecordCache& cache_;
  IndexWriter& index_writer_;
  Readers& readers_;
  Applier& applier_;
  Checkpoints& checkpoints_;
  std::map<model::PartitionId, Erased> erased_;
};

}  // namespace cantle::store
