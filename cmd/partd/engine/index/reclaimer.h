// Reclaimer: reports what uses disk space, purges the trash on request and compacts the index: on request, when
// its free pages are needed on a nearly full disk, and whenever it has grown by a quarter of the free space.
#pragma once

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/log/log_trash.h"
#include "cmd/partd/engine/log/retention.h"
#include "lib/common/model/messages/storage_messages.h"

namespace cantle::store {

class Reclaimer {
 public:
  Reclaimer(const Environment& env, Catalog& catalog, Health& health, LogTrash& log_trash, Retention& retention)
      : env_(env), catalog_(catalog), health_(health), log_trash_(log_trash), retention_(retention) {}

  void usage(std::function<void(const model::StorageUsage&)> done);
  void purge_trash(const model::TableUuid& table, Done done);
  void compact() { compaction_wanted_ = true; }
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
