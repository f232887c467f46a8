#include "cmd/partd/engine/log/journal_queue.h"

#include "lib/common/wire/block.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::BlockHeader;
using model::BlockKind;

// These are written though the server is read-only: the reserve is for them (S65).
base::Status JournalQueue::can_add_local(const Log& log) const {
  if (health_.failed()) return base::fail(Code::faulted, "the store failed: " + health_.failed()->text);
  if (health_.closing() || !log.open()) return base::fail(Code::unavailable, "this replica no longer accepts writes");
  if (!journal_.has_room(0)) return base::fail(Code::read_only, "no room for another journal segment");
  return ok();
}

void JournalQueue::add(Log& log, JournalBlock&& block) {
  block.context = log.shared_from_this();
  enqueue(std::move(block));
}

void JournalQueue::enqueue(JournalBlock&& block) {
  added_n_++;
  appended_blocks_++;
  journal_.add(std::move(block));
  pump_soon();
}

void JournalQueue::add_local(BlockKind kind, const model::PartitionId& partition, model::Region region,
                             std::string payload, std::function<void(base::Status)> done) {
  JournalBlock block;
  block.header.kind = kind;
  block.header.partition = partition;
  block.header.region = region;
  block.header.epoch = env_.epoch;
  block.header.leader_ms = env_.clock.wall_ms();
  wire::seal_block(block.header, payload);
  block.payload = std::move(payload);
  block.done = std::move(done);
  enqueue(std::move(block));
}

void JournalQueue::add_quorum_local(Log& log, const BlockHeader& header, Done done) {
  JournalBlock block;
  block.header = header;
  block.header.partition = log.row().partition;
  block.header.region = log.row().region;
  block.header.leader_ms = env_.clock.wall_ms();
  wire::seal_block(block.header, "");
  block.done = std::move(done);
  add(log, std::move(block));
}

void JournalQueue::add_truncate(Log& log, model::LogPoint keep, Done done) {
  log.quorum()->truncate(keep);
  BlockHeader h;
  h.kind = BlockKind::truncate;
  h.epoch = env_.epoch;
  h.prev_epoch = keep.epoch;
  h.prev_lsn = keep.lsn;
  h.prev_crc = keep.crc;
  add_quorum_local(log, h, std::move(done));
}

// What the rest of this turn appends goes into the same sync group.
void JournalQueue::pump_soon() {
  if (pump_due_) return;
  pump_due_ = true;
  env_.executor.defer(env_.lifetime.guard([this] {
    pump_due_ = false;
    journal_.pump();
  }));
}

}  // namespace cantle::store
