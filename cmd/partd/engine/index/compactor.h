// Compactor: paces the merging of the index's sorted runs (lib/store/index/runs/run_merge.h).
#pragma once

#include <optional>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/index/memtable.h"
#include "lib/store/index/runs/run_list.h"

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
  std::optional<base::Instant> crowded_since_;
};

}  // namespace cantle::store
