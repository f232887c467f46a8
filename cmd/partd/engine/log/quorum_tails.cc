#include "cmd/partd/engine/log/quorum_tails.h"

#include <algorithm>

#include "lib/common/wire/block.h"

namespace cantle::store {

using base::Code;
using base::ok;
using model::BlockKind;

namespace {

// Runs an operation on a log, and adds the change in its tail's memory use to the total for all logs.
template <class F>
auto counting_held(uint64_t& total, const QuorumState& q, const F& operation) {
  const struct Recount {
    uint64_t& sum;
    const LogTail& tail;
    ~Recount() { sum += tail.held_bytes(); }
  } recount{total, q.tail()};
  total -= q.tail().held_bytes();
  return operation();
}

}  // namespace

// One pass for each level of pointers.
void QuorumTails::prefetch(const std::vector<JournalBlock>& blocks) const {
  if (blocks.size() < 2 || catalog_.quorum_logs() == 0) return;
  const auto state_of = [](const JournalBlock& b) {
    return b.context ? static_cast<const Log*>(b.context.get())->quorum() : nullptr;
  };
  base::Footprint::prefetch(blocks.data(), blocks.size() * sizeof(JournalBlock));
  for (const auto& b : blocks) __builtin_prefetch(b.context.get());
  for (const auto& b : blocks)
    if (const auto* q = state_of(b)) base::Footprint::prefetch(q, sizeof *q);
  base::Footprint f;
  for (const auto& b : blocks)
    if (const auto* q = state_of(b)) {
      f.clear();
      q->footprint(f);
      q->index().footprint(f);
      segments_.footprint(b.header.partition, f);
      f.prefetch();
    }
}

bool QuorumTails::quorum_durable(Log& log, const Frame& frame, std::string payload, const std::shared_ptr<File>& file) {
  auto& q = *log.quorum();
  const auto& h = frame.header;
  memtable_.note_frame(frame);
  if (h.kind == BlockKind::seal) {
    q.seal_durable(h.epoch);
    return true;
  }
  if (h.kind == BlockKind::truncate) {
    log_trash_.put_aside(log, frame, counting_held(tail_held_, q, [&] { return q.truncate_durable(frame); }));
    return true;
  }
  if (model::is_mended(h.kind)) {
    if (counting_held(tail_held_, q, [&] { return q.repair_durable(wire::of_mended(h), std::move(payload)); }))
      if (auto in = let_in(log); !in) superblock_.fail_damaged(in.error());
    return true;
  }
  const bool kept = counting_held(tail_held_, q, [&] { return q.block_durable(frame, std::move(payload), file); });
  if (auto in = let_in(log); !in) superblock_.fail_damaged(in.error());
  if (tail_held_ > env_.config.tail_bytes) counting_held(tail_held_, q, [&] { q.evict_newest(); });
  return kept;
}

base::Status QuorumTails::let_in(Log& log) {
  auto& q = *log.quorum();
  while (const TailBlock* block = q.next_visible()) {
    if (!q.needs_snapshot()) {
      const auto& h = block->frame.header;
      base::Footprint::prefetch(block->payload.data(), std::min<size_t>(block->payload.size(), 512));
      if (!memtable_.has_overlay_room(h.length)) break;
      TRY(put_tail(log, *block, q.tail().log_time_ms() + h.elapsed_ms));
    }
    counting_held(tail_held_, q, [&] { q.advance(); });
    memtable_.note_visible(log);
  }
  return ok();
}

// What had to wait while the overlay was full.
void QuorumTails::let_in_waiting() {
  if (catalog_.quorum_logs() == 0 || health_.failed()) return;
  for (auto& [partition, log] : catalog_.live()) {
    if (!log->quorum() || log->quorum()->tail().blocks().empty()) continue;
    if (auto in = let_in(*log); !in) return superblock_.fail_damaged(in.error());
  }
}

base::Status QuorumTails::put_tail(Log& log, const TailBlock& block, uint64_t time_ms) {
  if (block.frame.header.kind != BlockKind::data) {
    memtable_.publish(block.frame.header, {});
    return ok();
  }
  std::string again;
  if (!block.held) {
    TRY_ASSIGN(again, payload_of(block));
  }
  const std::string& payload = block.held ? block.payload : again;
  memtable_.publish(block.frame.header, payload);
  if (!block.mended) segments_.hold_file(block.frame.at.segment, block.file);
  if (block.mended || payload.size() < env_.config.spill_value) {
    memtable_.put_records(log, payload, nullptr, time_ms);
    return ok();
  }
  const PayloadPlace place{block.file, block.frame.at.offset + kFrameAndHeader, payload.data()};
  memtable_.put_records(log, payload, &place, time_ms);
  return ok();
}

base::Result<std::string> QuorumTails::payload_of(const TailBlock& block) {
  const auto& f = block.frame;
  TRY_ASSIGN(auto bytes, block.file->read(f.at.offset + kFrameAndHeader, f.header.length));
  if (auto good = wire::check_payload(f.header, bytes); !good)
    return base::fail(Code::corrupt, "journal: the block at " + to_string(f.at) + " is corrupt");
  return bytes;
}

std::vector<TailBlock> QuorumTails::drop_tail(Log& log) {
  if (!log.quorum()) return {};
  return counting_held(tail_held_, *log.quorum(), [&] { return log.quorum()->drop_tail(); });
}

QuorumRow QuorumTails::quorum_row(const Log& log) const {
  const auto& read = memtable_.pending().upto;
  return log.quorum()->to_row(*log.row().quorum, read < catalog_.index_applied() ? std::optional(read) : std::nullopt);
}

void QuorumTails::gather_rows() {
  if (catalog_.quorum_logs() == 0) return;
  for (auto& [partition, log] : catalog_.live()) {
    if (!log->quorum() || !log->quorum()->dirty()) continue;
    // The row of a child or a target is made by the divide or the merge.
    const auto makes = [&p = partition](const Reshape& reshape) {
      const auto made = made_by(reshape);
      return std::ranges::contains(made, p);
    };
    if (!log->indexed() &&
        std::none_of(memtable_.pending().reshapes.begin(), memtable_.pending().reshapes.end(), makes))
      continue;
    log->quorum()->prune_epochs(log->row().applied.lsn, env_.config.epochs_kept);
    memtable_.note_row(partition, quorum_row(*log));
    log->quorum()->row_queued();
  }
}

// With nothing to apply the index's position stands still. Segments are not kept for that alone.
bool QuorumTails::rows_due() const {
  if (catalog_.quorum_logs() == 0 || journal_.durable().segment == catalog_.index_applied().segment) return false;
  return std::any_of(catalog_.live().begin(), catalog_.live().end(),
                     [](const auto& l) { return l.second->quorum() && l.second->quorum()->dirty(); });
}

}  // namespace cantle::store
