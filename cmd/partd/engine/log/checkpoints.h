// Checkpoints: writes the list of replicas (image) to the journal, and then the root block.
#pragma once

#include <functional>
#include <set>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/superblock.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class Checkpoints {
 public:
  Checkpoints(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Superblock& superblock,
              JournalQueue& queue, QuorumTails& tails)
      : env_(env),
        catalog_(catalog),
        journal_(journal),
        health_(health),
        superblock_(superblock),
        queue_(queue),
        tails_(tails) {}

  void maybe_checkpoint(base::Instant now);
  void final_checkpoint(const Done& done);
  void write_images_soon(Done done);  // callers share one list; one is in flight at a time
  void write_images(Done done);
  void start(base::Instant now) { last_checkpoint_ = now; }
  void want_image() { image_wanted_ = true; }
  void found_image(uint64_t segment) { image_segment_ = segment; }
  void expect_snapshot(const TenureId& id) { expecting_snapshot_.insert(id); }
  bool stop_expecting(const TenureId& id) { return expecting_snapshot_.erase(id) != 0; }

  uint64_t image_segment() const { return image_segment_; }

 private:
  void checkpoint(bool clean, Done done);
  bool image_due() const;
  void write_waiting_images();

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  Superblock& superblock_;
  JournalQueue& queue_;
  QuorumTails& tails_;

  std::function<void()> after_checkpoint_;
  base::Instant last_checkpoint_{};
  JournalPosition checkpointed_;  // `applied` of the newest root
  uint64_t image_segment_ = 0;    // the newest segment that has the tenures
  bool image_wanted_ = false, image_in_flight_ = false;
  std::vector<Done> image_waiters_;
  std::set<TenureId> expecting_snapshot_;  // listed in the journal as hollow before they are
};

}  // namespace cantle::store
