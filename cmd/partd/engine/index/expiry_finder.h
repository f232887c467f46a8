// ExpiryFinder: finds expired records in the expiry index (lib/store/index/expiry_index.h).
//
// A page takes two steps on a read thread: one reads the entries, the other their records. Between them, the loop drops
// the keys that the memtable has replaced, so that a deleted record is not read again until the next flush.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/index/sweeper.h"

namespace cantle::store {

class ExpiryFinder {
 public:
  ExpiryFinder(const Environment& env, Catalog& catalog, Memtable& memtable, Readers& readers, ExpiryIndexer& indexer)
      : env_(env), catalog_(catalog), memtable_(memtable), readers_(readers), indexer_(indexer) {}

  // For live replicas that may hold records with a TTL: the time from which find() has rows to read.
  std::map<model::PartitionId, base::WallMs> next_expiries() const;
  // Quorum tables: false if the key certainly has no record that has expired by `now`. It never reads the index.
  bool may_have_expired(const model::PartitionId& partition, std::string_view key, base::WallMs now) const;
  // Like a sweep that selects the index's expired records, but it reads only those, roughly in the order of their
  // expiry. `from` is empty or the last page's `next`. A record that the caller does not delete is in the next pass.
  void find(const model::PartitionId& partition, const std::string& from, base::WallMs now, Sweeper::Swept done);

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
