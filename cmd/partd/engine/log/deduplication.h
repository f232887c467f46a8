// Deduplication: looks up and expires the sequence numbers (series) of quorum tables' clients.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>

#include "cmd/partd/engine/environment.h"
#include "lib/common/model/series.h"

namespace cantle::store {

class Deduplication {
 public:
  Deduplication(const Environment& env, Catalog& catalog, Memtable& memtable, IndexWriter& index_writer,
                Readers& readers)
      : env_(env), catalog_(catalog), memtable_(memtable), index_writer_(index_writer), readers_(readers) {}

  // The client's sequence numbers in the visible log. In a replica that was bootstrapped from a snapshot, the result is
  // not `whole` until the numbers that the snapshot lacked have expired.
  base::Result<model::ClientSeries> series(const model::PartitionId& partition, uint64_t client);

  // For the other parts of the engine.
  bool series_sweep_due() const;
  void sweep_series(std::function<void()> done);
  void start(base::Instant now);
  void want_sweep() { series_sweep_wanted_ = true; }

 private:
  const Environment& env_;
  Catalog& catalog_;
  Memtable& memtable_;
  IndexWriter& index_writer_;
  Readers& readers_;

  std::string series_swept_to_;                // in the middle of a sweep: the next key
  std::shared_ptr<const void> series_owners_;  // and what it found of the tenures when it began
  base::Instant last_series_sweep_{};
  // A tenure with series is gone since the last sweep began, or may have gone in the life before.
  bool series_sweep_wanted_ = false;
  // Log time stops while a partition is idle, so rows also expire if they precede the log time of an hour ago. The
  // hour is counted in samples, so that one clock jump cannot end it.
  std::deque<std::shared_ptr<const void>> owner_samples_;
  std::shared_ptr<const void> owners_an_hour_ago_;
  base::Instant next_sample_{};
};

}  // namespace cantle::store
