// IndexIntegrity: adds checksums to an existing index, quarantines damaged records and replaces them.
// See lib/store/index/checked_index.h.
#pragma once

#include <string>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/index/txn_group.h"

namespace cantle::store {

class IndexIntegrity {
 public:
  IndexIntegrity(const Environment& env, Catalog& catalog, Health& health, IndexWriter& index_writer, Readers& readers,
                 ChangeLog& changes, Sweeper& sweeper)
      : env_(env),
        catalog_(catalog),
        health_(health),
        index_writer_(index_writer),
        readers_(readers),
        changes_(changes),
        sweeper_(sweeper) {}

  // The key ranges of live replicas in which reads fail with is_record_damage(). A range is listed by the time the read
  // that found it fails. Writes to it continue.
  struct Damage {
    model::PartitionId partition;
    model::Interval interval;
    auto operator<=>(const Damage&) const = default;
  };
  std::vector<Damage> damaged() const;
  // Deletes the damaged records in `interval`, makes it readable again and stores `records`, in one transaction that
  // bypasses the journal. `records` is a block payload with everything that a healthy replica has in `interval`, and
  // may hold other keys of the partition. A newer stored version is kept; an equal one is overwritten.
  base::Status replace(const model::PartitionId& partition, const model::Interval& interval, std::string records,
                       Done done);

  // For the other parts of the engine.
  void tick();

 private:
  void run(TxnGroup::Task task);

  const Environment& env_;
  Catalog& catalog_;
  Health& health_;
  IndexWriter& index_writer_;
  Readers& readers_;
  ChangeLog& changes_;
  Sweeper& sweeper_;

  bool busy_ = false;
};

}  // namespace cantle::store
