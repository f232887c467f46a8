// StreamQuota: one stream's share of the mover's limits: its slot, its buffered bytes and the space for one read.
//
// Invariant: the totals in Shared are the sums over all quotas. reset() and the destructor release everything.
#pragma once

#include <optional>

#include "cmd/replpush/logic/mover_shared.h"

namespace cantle::proto::mover {

class StreamQuota {
 public:
  StreamQuota(Shared& shared, const Target& target) : shared_(shared), target_(target) {}
  ~StreamQuota() { reset(); }
  StreamQuota(const StreamQuota&) = delete;

  // If one of these two fails, the stream is queued, and the mover advances it once capacity is released.
  bool take_slot(bool for_snapshot);
  uint64_t begin_read(size_t bytes, size_t total_max);  // the read's ticket, or 0
  bool queued() const { return queued_; }
  void clear_queued() { queued_ = false; }

  void release_slot();
  bool end_read(uint64_t ticket);  // false: stale ticket
  bool reading() const { return read_ticket_ != 0; }

  void add(size_t bytes);
  void release(size_t bytes);
  void finish_batch(size_t bytes);  // like release(), but always wakes queued streams
  bool full() const { return bytes_ + kReadBytes > kStreamBytesMax; }
  size_t bytes() const { return bytes_; }
  void reset();

 private:
  Shared& shared_;
  const Target& target_;
  std::optional<StreamSlots::Pool> slot_;
  size_t bytes_ = 0, reserved_ = 0;
  uint64_t read_ticket_ = 0;
  bool queued_ = false;
};

}  // namespace cantle::proto::mover
