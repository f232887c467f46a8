// ExpiryFinder: finds expired records by reading the due ExpiryRanges on a read thread, and replaces those ranges with
// narrower ones for the TTL records that it saw.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/index/readers.h"

namespace cantle::store {

class ExpiryFinder {
 public:
  ExpiryFinder(const Environment& env, Catalog& catalog, Readers& readers)
      : env_(env), catalog_(catalog), readers_(readers) {}

  std::map<model::PartitionId, base::WallMs> next_expiries() const;
  void find(const model::PartitionId& partition, std::string from, base::WallMs now, Engine::Swept done);

 private:
  struct Search;
  base::Status start(const std::shared_ptr<Search>& search);
  void finish(Search& search);

  const Environment& env_;
  Catalog& catalog_;
  Readers& readers_;
};

}  // namespace cantle::store
