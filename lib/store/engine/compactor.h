// Compactor: paces the merging of the index's sorted runs (lib/store/index/run_merge.h).
#pragma once

#include "lib/store/engine/catalog.h"
#include "lib/store/engine/environment.h"
#include "lib/store/engine/health.h"
#include "lib/store/engine/index_writer.h"
#include "lib/store/engine/memtable.h"
#include "lib/store/index/run_list.h"

namespace cantle::store {

class Compactor {
 public:
  Compactor(const Environment& env, Catalog& catalog, Health& health, Memtable& memtable, IndexWriter& index_writer)
      : env_(env), catalog_(catalog), health_(health), memtable_(memtable), index_writer_(index_writer) {}

  void tick();
  void report(EngineStatus& status) const;

 private:
  MergeConditions conditions() const;

  const Environment& env_;
  Catalog& catalog_;
  Health& health_;
  Memtable& memtable_;
  IndexWriter& index_writer_;

  bool busy_ = false;
  uint64_t flushed_ = 0;  // RunList::flushed
  base::Instant last_flush_{};
};

}  // namespace cantle::store
