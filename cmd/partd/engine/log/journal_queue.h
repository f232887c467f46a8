// JournalQueue: hands blocks to the journal, one sync group per loop iteration, and counts them.
#pragma once

#include <functional>

#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class JournalQueue {
 public:
  JournalQueue(const Environment& env, Journal& journal, Health& health)
      : env_(env), journal_(journal), health_(health) {}

  base::Status can_add_local(const Log& log) const;
  // The block keeps `log` alive until it is durable.
  void add(Log& log, JournalBlock&& block);
  void add_local(model::BlockKind kind, const model::PartitionId& partition, model::Region region, std::string payload,
                 std::function<void(base::Status)> done);
  void add_quorum_local(Log& log, const model::BlockHeader& header, Done done);
  // Truncates a quorum log and queues the frame that records it.
  void add_truncate(Log& log, model::LogPoint keep, Done done);
  void start(base::Instant now) { last_block_ = now; }
  void count_payload(uint64_t bytes, base::Instant now) {
    appended_bytes_ += bytes;
    last_block_ = now;
  }
  void count_durable(uint64_t blocks) { durable_n_ += blocks; }
  void count_replay() { added_n_ = durable_n_ = 1; }

  uint64_t added_n() const { return added_n_; }
  uint64_t durable_n() const { return durable_n_; }
  uint64_t appended_blocks() const { return appended_blocks_; }
  uint64_t appended_bytes() const { return appended_bytes_; }
  base::Instant last_block() const { return last_block_; }

 private:
  void enqueue(JournalBlock&& block);
  void pump_soon();

  const Environment& env_;
  Journal& journal_;
  Health& health_;

  uint64_t added_n_ = 0, durable_n_ = 0;  // blocks, counted
  uint64_t appended_blocks_ = 0, appended_bytes_ = 0;
  bool pump_due_ = false;
  base::Instant last_block_{};
};

}  // namespace cantle::store
