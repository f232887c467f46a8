// Memtable: records and log positions that are visible but not in the index yet.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <string>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/index/apply.h"
#include "cmd/partd/engine/index/range_counts.h"
#include "cmd/partd/engine/index/recent_deletes.h"
#include "cmd/partd/engine/index/record_cache.h"
#include "cmd/partd/engine/log/segments.h"
#include "cmd/partd/engine/state/map_lookup.h"
#include "lib/store/index/expiry_index.h"
#include "lib/store/index/tombstone_runs.h"

namespace cantle::store {

constexpr uint64_t kBacklogOverlays = 16;  // journal that is not in the index: at most that many times the overlay

class Memtable {
 public:
  Memtable(const Environment& env, Catalog& catalog, RecordCache& cache, Segments& segments)
      : env_(env), catalog_(catalog), cache_(cache), segments_(segments) {}

  void note_frame(const Frame& frame);  // it is durable
                                        // `file`: the frame's segment.
  void take_durable(const Frame& frame, std::string_view payload, Log* log, const std::shared_ptr<File>& file);
  void note_visible(const Log& log);
  void footprint(const Log& log, base::Footprint& f) const;
  // `place`: where large values may stay; null: they are copied. `time_ms`: log time, of a quorum table's.
  void put_records(Log& log, std::string_view payload, const PayloadPlace* place, uint64_t time_ms = 0);
  using Listener = std::function<void(const model::BlockHeader&, std::string_view payload)>;
  void on_visible(Listener listener) { listener_ = std::move(listener); }
  void on_push_expiry(Engine::ExpiryListener listener) { expiry_listener_ = std::move(listener); }
  void on_quorum_expiry(std::function<void(base::WallMs)> listener) { quorum_expiry_listener_ = std::move(listener); }
  void publish(const model::BlockHeader& header, std::string_view payload) const {
    if (listener_) listener_(header, payload);
  }
  void begin_job(RunUse runs = RunUse::none, bool pack_tombstones = false);
  uint64_t backlog() const;
  bool has_overlay_room(uint64_t payload_bytes) const;
  void note_row(const model::PartitionId& partition, QuorumRow row) { pending_.rows[partition] = std::move(row); }
  void note_partition(const model::PartitionId& partition) { pending_.points.try_emplace(partition); }
  void distrust() {
    overlay_.distrust();
    runs_.clear();
    range_counts_.clear();
  }
  // No record of a quorum table in the memtable expires before this time.
  base::WallMs first_expiry() const { return std::min(active_expiry_, sealed_expiry_); }
  TombstoneRuns& tombstone_runs() { return runs_; }
  // The deletes since a partition was last searched for a run of tombstones, and a key to search around.
  struct Deletes {
    size_t count = 0;
    std::string key;
    bool in_bulk = false;  // the last search followed many deletes
  };
  std::map<model::PartitionId, Deletes>& deletes() { return deletes_; }
  RangeCounts& range_counts() { return range_counts_; }
  RecentDeletes& recent_deletes() { return recent_deletes_; }
  // A data block of a replica that was dropped before the block was applied. The index must still move past it.
  void note_dropped(const Frame& frame) {
    begin_pending(frame.at);
    note_partition(frame.header.partition);
  }
  void end_job();
  // What the overlay takes, with the series that came with it; and of that, the half that takes what comes.
  uint64_t overlay_bytes() const {
    return overlay_.bytes() + pending_.series.bytes() + (job_ ? job_->pending().series.bytes() : 0);
  }
  uint64_t active_bytes() const { return overlay_.active()->bytes() + pending_.series.bytes(); }
  bool crowded() const { return overlay_.bytes() >= std::min(env_.config.spill_from, env_.config.overlay_bytes / 4); }
  uint64_t backlog_max() const { return env_.config.overlay_bytes * kBacklogOverlays; }

  const Overlay& overlay() const { return overlay_; }
  const Pending& pending() const { return pending_; }
  base::Instant active_since() const { return active_since_; }
  const std::shared_ptr<ApplyJob>& job() const { return job_; }

 private:
  void begin_pending(const JournalPosition& from);  // once for each half
  void note_series(const Log& log, const model::RecordView& record, uint64_t time_ms);

  const Environment& env_;
  Catalog& catalog_;
  RecordCache& cache_;
  Segments& segments_;

  Listener listener_;
  Engine::ExpiryListener expiry_listener_;
  std::function<void(base::WallMs)> quorum_expiry_listener_;
  Overlay overlay_;
  TombstoneRuns runs_;
  std::map<model::PartitionId, Deletes> deletes_;
  RecentDeletes recent_deletes_;
  RangeCounts range_counts_;
  Pending pending_;                                     // of the active half; sealed's goes with the job
  MapLookup<model::PartitionId, AppliedPoint> points_;  // of `pending_`
  base::Instant active_since_{};
  base::WallMs active_expiry_ = kNoExpiry, sealed_expiry_ = kNoExpiry;
  std::shared_ptr<ApplyJob> job_;
  std::weak_ptr<void> freeing_;  // a flushed half that the background lane has not freed yet
};

}  // namespace cantle::store
