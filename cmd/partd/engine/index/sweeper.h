// Sweeper: paged passes that select or erase index rows, and the stored state of tombstone collection.
// Rows are selected on a read thread, so a page with nothing to erase costs no write transaction.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "lib/common/model/block.h"
#include "lib/common/model/horizon.h"
#include "lib/store/index/tenure.h"

namespace cantle::store {

constexpr size_t kSweepPageRows = 1024;

struct SweepPage {
  std::vector<model::RowVersion> rows;  // selected
  std::string next;                     // empty: the pass is complete
};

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

  // One step of a pass over a replica's index: examines up to kSweepPageRows rows without copying values. A pass
  // sees everything that was appended (in a quorum table: visible) before its first step.
  struct Sweep {
    std::string from;  // empty: start a pass
    // Runs on a read thread. `found.value` is empty.
    std::function<bool(std::string_view key, const Found& found)> select;
    // Removes the selected rows, unless overwritten meanwhile, and leaves no tombstones. The caller must ensure that
    // no older version of them can arrive.
    bool erase = false;
  };
  using Swept = std::function<void(base::Result<SweepPage>)>;
  void sweep(const model::PartitionId& partition, Sweep step, Swept done);
  // Quorum tables: since this process started, no row above this LSN has been removed without leaving a tombstone.
  model::Lsn erased_through(const model::PartitionId& partition) const;
  // The same for some keys, also counting the tombstones that an installed snapshot may have lacked.
  model::Lsn erased_through(const model::PartitionId& partition, const model::Interval& keys) const;
  // Live replicas whose index may hold tombstones, sorted.
  std::vector<model::PartitionId> with_tombstones() const;
  // Those with more than one tombstone per `records` records. After a split, by the rows recounted so far.
  std::vector<model::PartitionId> with_tombstone_per(uint64_t records) const;
  // Live replicas whose index holds records with a TTL. After a split, they appear as their records are recounted.
  std::map<model::PartitionId, Expiring> expiring() const;
  // Durable and visible when called back. `change` runs on another thread, possibly more than once.
  using TombstoneChange = std::function<void(model::TombstoneState&)>;
  void change_state(const model::PartitionId& partition, TombstoneChange change, Done done);

  // For the other parts of the engine.
  void note_erased(const model::PartitionId& partition, model::Lsn lsn);
  // The keys are replaced from a peer, which may have collected their tombstones up to `lsn`.
  void note_replaced(const model::PartitionId& partition, const model::Interval& keys, model::Lsn lsn);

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
