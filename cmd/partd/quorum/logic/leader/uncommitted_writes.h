// UncommittedWrites: a leader's writes from the time they get a log position until they are answered.
//
// A write joins the open batch. Closing the batch emits Build, whose result makes it an uncommitted block.
//
// Invariants
//   * Every write gets one Reply, unless release() hands it to the next leader.
//   * A write that may be in the log fails only with outcome_unknown.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cmd/partd/quorum/logic/leader/context.h"
#include "cmd/partd/quorum/logic/leader/waiting_writes.h"

namespace cantle::proto::quorum {

constexpr size_t kBlockGather = size_t{1} << 20;  // a batch is closed at this size
// Limits for keeping a batch open while the disk is busy with the previous block.
constexpr base::Duration kHoldMost = std::chrono::milliseconds(5);
constexpr size_t kHoldBytes = size_t{64} << 10;
constexpr size_t kUncommittedMax = size_t{16} << 20;
constexpr size_t kUncommittedBlocksMax = 1024;

// A write that is answered when `last` is committed.
struct InBlock {
  RequestId id = 0;
  model::Lsn last;
  base::Instant deadline;
  bool may_happen = true;  // false: it added no records and repeats no write that did
};
// A batch: a block that is not built yet.
struct Gathered {
  BatchId id = 0;
  model::Lsn first;
  uint32_t records = 0;
  size_t bytes = 0;
  std::vector<InBlock> requests;
  base::Instant since;  // of the first request
  model::BlockKind kind = model::BlockKind::data;
  model::AttemptId attempt{};  // of a cut or an uncut
};

base::Error no_quorum_error(std::string text);

class UncommittedWrites {
 public:
  explicit UncommittedWrites(const LeaderContext& ctx) : ctx_(ctx) {}

  WriteSlot slot_for(const WaitingWrite& write, Effects& out);
  void place(const WriteSlot& slot, const Judged& judged, Effects& out);
  void close_batch(Effects& out);  // if one is open
  // Builds an epoch start, a cut or an uncut, after the open batch.
  BatchId build_marker(model::BlockKind kind, const model::AttemptId& attempt, Effects& out);

  // Ends a Build. Pass the batch to appended() if its block is in the log.
  Gathered take_built(BatchId id);
  void appended(Gathered batch, model::Lsn last);
  void committed(model::Lsn lsn, Effects& out);
  void expire(Effects& out);
  void fail_all(const base::Error& why, Effects& out);
  std::deque<InBlock> release() { return std::exchange(requests_, {}); }
  void adopt(std::deque<InBlock> requests) { requests_ = std::move(requests); }

  const std::optional<Gathered>& batch() const { return batch_; }
  bool building() const { return !building_.empty(); }
  bool has_blocks() const { return !blocks_.empty(); }
  bool has_requests() const { return !requests_.empty(); }
  bool has_expired() const;
  bool has_room() const { return bytes_ < kUncommittedMax && blocks_.size() < kUncommittedBlocksMax; }
  bool batch_fills_room() const { return batch_ && bytes_ + batch_->bytes >= kUncommittedMax; }
  void footprint(base::Footprint& f) const;

 private:
  struct Appended {
    model::Lsn last;
    size_t bytes = 0;
  };
  model::Lsn next_lsn() const;
  void answer_later(const InBlock& request, Effects& out);

  const LeaderContext& ctx_;
  BatchId last_batch_ = 0;
  std::optional<Gathered> batch_;
  std::vector<Gathered> building_;       // by LSN
  std::vector<InBlock> spare_requests_;  // empty; its capacity is for the next batch
  std::deque<Appended> blocks_;
  size_t bytes_ = 0;              // of building_ and blocks_
  std::deque<InBlock> requests_;  // in blocks, by LSN
};

}  // namespace cantle::proto::quorum
