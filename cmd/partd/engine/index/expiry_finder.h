// ExpiryFinder: finds expired records in the expiry index (lib/store/index/expiry_index.h).
//
// A page takes two steps on a read thread: one reads the entries, the other their records. Between them, the loop drops
// the keys that the memtable has replaced, so that a deleted record is not read again until the next flush.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/index/expiry_indexer.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/index/readers.h"

namespace cantle::store {

class ExpiryFinder {
 public:
  ExpiryFinder(const Environment& env, Catalog& catalog, Memtable& memtable, Readers& readers, ExpiryIndexer& indexer)
      : env_(env), catalog_(catalog), memtable_(memtable), readers_(readers), indexer_(indexer) {}

  std::map<model::PartitionId, base::WallMs> next_expiries() const;
  bool may_have_expired(const model::PartitionId& partition, std::string_view key, base::WallMs now) const;
  void find(const model::PartitionId& partition, const std::string& from, base::WallMs now, Engine::Swept done);

 private:
  struct Search;
  base::Status start(const std::shared_ptr<Search>& search);
  void look_up(const std::shared_ptr<Search>& search);
  void finish(Search& search);

  const Environment& env_;
  Catalog& catalog_;
  Memtable& memtable_;
  Readers& readers_;
  ExpiryIndexer& indexer_;
};

}  // namespace cantle::store
