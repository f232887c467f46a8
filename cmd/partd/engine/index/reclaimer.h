// Reclaimer: reports what uses disk space, purges the trash on request and compacts the index: on request, when
// its free pages are needed on a nearly full disk, and whenever it has grown by a quarter of the free space.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "cmd/partd/engine/environment.h"
#include "lib/common/model/messages/storage_messages.h"

namespace cantle::store {

class Reclaimer {
 public:
  Reclaimer(const Environment& env, Catalog& catalog, Health& health, LogTrash& log_trash, Retention& retention)
      : env_(env), catalog_(catalog), health_(health), log_trash_(log_trash), retention_(retention) {}

  void usage(std::function<void(const model::StorageUsage&)> done);
  // Starts freeing the trash of one table, or all of it if `table` is none. Repeat while usage() still lists any.
  void purge_trash(const model::TableUuid& table, Done done);
  // Returns the free pages of the index to the file system in the background, after any freeing in progress.
  void compact() { compaction_wanted_ = true; }

  // For the other parts of the engine.
  void tick();

 private:
  bool freeing() const;
  model::SpaceReport space_report(const IndexSpace& index) const;
  bool compaction_helps() const;
  bool has_grown();
  void add_replica(model::TableUsage& usage, const TenureRow& row) const;
  void compact_step(const std::shared_ptr<Compaction>& progress);

  const Environment& env_;
  Catalog& catalog_;
  Health& health_;
  LogTrash& log_trash_;
  Retention& retention_;

  bool compaction_wanted_ = false, compacting_ = false;
  base::Instant compacted_at_{};
  uint64_t allocated_min_ = UINT64_MAX;  // bytes of the index on disk, since the last compaction began
  std::string compact_error_;
};

}  // namespace cantle::store
