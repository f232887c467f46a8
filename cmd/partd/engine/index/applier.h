// Applier: decides when to flush the memtable to the index, and paces the flush.
#pragma once

#include <algorithm>
#include <deque>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/index_writer.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/index/readers.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/superblock.h"
#include "lib/store/index/runs/run_list.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class Applier {
 public:
  Applier(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Superblock& superblock,
          JournalQueue& queue, Memtable& memtable, IndexWriter& index_writer, Readers& readers, QuorumTails& tails)
      : env_(env),
        catalog_(catalog),
        journal_(journal),
        health_(health),
        superblock_(superblock),
        queue_(queue),
        memtable_(memtable),
        index_writer_(index_writer),
        readers_(readers),
        tails_(tails) {}

  void maybe_seal();
  void resume();
  base::Status apply_now();  // recovery: seal and apply here
  // `or_full`: also call back if the blocks are durable but the index has no room for them.
  void drain(Done done, bool or_full = false);
  bool has_unapplied(const model::PartitionId& partition) const;
  void check_drains();

  bool job_running() const { return job_running_; }
  uint64_t applied_records() const { return applied_records_; }

 private:
  uint64_t backlog_max() const { return std::min(memtable_.backlog_max(), health_.backlog_limit()); }
  RunUse run_use() const;
  void begin_job();
  bool has_many_new_locks() const;
  bool writes_continue() const;
  bool may_pause() const;
  uint32_t slice_parts() const;
  void seal();
  void run_apply();
  void applied_step(const base::Result<bool>& result);
  void finish_apply();
  void release_half();
  void end_stalled_drains();

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  Superblock& superblock_;
  JournalQueue& queue_;
  Memtable& memtable_;
  IndexWriter& index_writer_;
  Readers& readers_;
  QuorumTails& tails_;

  base::Instant pack_tombstones_until_{};
  base::Instant apply_began_{}, apply_ended_{};
  base::Duration apply_took_{}, step_took_{};
  bool job_running_ = false, job_waits_ = false;  // a step is on the lane; the next one waits
  uint32_t parts_left_ = 0;                       // of the current slice
  uint64_t job_records_ = 0, applied_records_ = 0;
  struct Drain {
    uint64_t mark;
    // The value that flushes_ must reach. A commit adds records to the memtable without adding a block.
    uint64_t flushes;
    Done done;
    bool or_full;
  };
  std::deque<Drain> drains_;
  uint64_t sealed_n_ = 0, applied_n_ = 0;  // blocks, counted
  uint64_t flushes_ = 0;                   // completed
};

}  // namespace cantle::store
