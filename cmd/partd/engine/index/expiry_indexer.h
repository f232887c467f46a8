// ExpiryIndexer: builds and repairs the expiry index (lib/store/index/expiry_index.h), one small transaction at a time.
//
// An extent needs building after an older release has written to it, and after an entry was found damaged. The
// progress is in the extent's row, so a restart continues from there.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "lib/store/index/expiry_index.h"

namespace cantle::store {

class ExpiryIndexer {
 public:
  ExpiryIndexer(const Environment& env, Catalog& catalog, Health& health, IndexWriter& index_writer)
      : env_(env), catalog_(catalog), health_(health), index_writer_(index_writer) {}

  // Finds the entries of extents that no longer exist.
  base::Status start();
  void tick();
  // Follows a search from `from` that met damage or stale entries, or that started too early. Does nothing while
  // another transaction is in progress; the next search asks again.
  void tidy(const Part& part, const ExpiryEntry& from, std::vector<ExpiryEntry> stale);

 private:
  using Extents = std::map<model::ExtentId, ExtentRow>;
  bool may_write() const { return !busy_ && !health_.failed() && !health_.closing() && !health_.index_full(); }
  // Stores the extent rows that `task` returns in its second argument. `done` runs after a commit.
  void run(std::function<base::Status(WriteTxn&, Extents&)> task, std::function<void()> done = nullptr);
  void free_orphan();
  void build();
  void build_expired();

  const Environment& env_;
  Catalog& catalog_;
  Health& health_;
  IndexWriter& index_writer_;

  bool busy_ = false;
  std::vector<model::ExtentId> orphans_;
  model::ExtentId expired_extent_;  // the position of build_expired()
  std::string expired_from_;
};

}  // namespace cantle::store
