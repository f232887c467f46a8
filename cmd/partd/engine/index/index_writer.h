// IndexWriter: runs index transactions on the apply lane and groups those that can share a commit.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/txn_group.h"

namespace cantle::store {

class IndexWriter {
 public:
  IndexWriter(const Environment& env, Catalog& catalog, Health& health)
      : env_(env), catalog_(catalog), health_(health) {}

  // Runs one transaction on the apply lane; `done` gets its result. A final error ends the engine first.
  void index_txn(std::function<base::Status(WriteTxn&)> task, Done done);
  // The same, in one transaction with others that are queued. `task` may run more than once (txn_group.h).
  void group_txn(const TxnGroup::Task& task, Done done, size_t bytes = 0);
  void close_group() { last_group_.reset(); }

 private:
  void txn_ended(const base::Status& result, const Done& done);

  const Environment& env_;
  Catalog& catalog_;
  Health& health_;

  struct QueuedGroup {
    TxnGroup tasks;
    std::vector<Done> done;
  };
  std::shared_ptr<QueuedGroup> last_group_;  // null once anything else was queued on the apply lane after it
};

}  // namespace cantle::store
