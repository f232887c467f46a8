// IndexIntegrity: adds checksums to an existing index, quarantines damaged records and replaces them.
#pragma once

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/index/readers.h"
#include "lib/store/index/checked_index.h"

namespace cantle::store {

class IndexIntegrity {
 public:
  IndexIntegrity(const Environment& env, Catalog& catalog, Health& health, IndexWriter& index_writer, Readers& readers)
      : env_(env), catalog_(catalog), health_(health), index_writer_(index_writer), readers_(readers) {}

  void tick();
  std::vector<Engine::Damage> damaged() const;
  base::Status replace(const model::PartitionId& partition, const model::Interval& interval, std::string records,
                       Done done);

 private:
  void run(TxnGroup::Task task);

  const Environment& env_;
  Catalog& catalog_;
  Health& health_;
  IndexWriter& index_writer_;
  Readers& readers_;

  bool busy_ = false;
};

}  // namespace cantle::store
