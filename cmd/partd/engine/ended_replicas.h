// EndedReplicas: deletes the rows of replicas that a split or merge has ended.
//
// Such a row holds no records. It links a log to its successors, so that watches can follow them and retention keeps
// its blocks for them, and it answers a repeated split or merge. A cursor at the end of the log needs the row even
// after the blocks are gone. So a row is deleted only once the index has the split or merge, and either
//   * no successor is left on this server, even in the trash, or
//   * its children have ended too, the retention time has passed, and the journal starts after it ended.
//
// The time of the end is stored in the row's trash_until_ms, so that restarts do not postpone the deletion.
#pragma once

#include <set>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/log/deduplication.h"
#include "cmd/partd/engine/log/segments.h"

namespace cantle::store {

class EndedReplicas {
 public:
  EndedReplicas(const Environment& env, Catalog& catalog, Health& health, Segments& segments, IndexWriter& index_writer,
                Deduplication& deduplication)
      : env_(env),
        catalog_(catalog),
        health_(health),
        segments_(segments),
        index_writer_(index_writer),
        deduplication_(deduplication) {}

  void collect();  // visits every row

 private:
  std::set<TenureId> ancestors() const;
  void stamp(const TenureId& id);
  void erase(const TenureId& id);

  const Environment& env_;
  Catalog& catalog_;
  Health& health_;
  Segments& segments_;
  IndexWriter& index_writer_;
  Deduplication& deduplication_;
};

}  // namespace cantle::store
