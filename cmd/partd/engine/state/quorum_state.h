// QuorumState: the in-memory state of a quorum replica's log. It does no I/O.
//
// A block moves from unsynced() to tail() when it is durable, and leaves the tail when it is committed and visible.
// There are two views. The appended view (end, history, promise) changes at once. The durable view (tail, locator)
// follows the journal frame by frame, as recovery does, so a truncation reaches it after the blocks that it removes.
//
// Invariants
//   * Outside recovery, each block follows end() and committed blocks are never truncated.
//   * A block becomes visible only if it is durable, committed and not being truncated.
//   * Visible blocks have no gap, unless needs_snapshot().
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/partd/engine/state/epoch_promise.h"
#include "cmd/partd/engine/state/log_history.h"
#include "cmd/partd/engine/state/log_tail.h"
#include "cmd/partd/engine/state/trash_queue.h"
#include "cmd/partd/engine/state/unsynced_writes.h"
#include "lib/common/base/time.h"
#include "lib/store/journal/quorum_log.h"

namespace cantle::store {

struct DivideLog;

class QuorumState {
 public:
  explicit QuorumState(const TenureRow& row);
  // For the target of a merge. The child of a split passes its parent twice.
  QuorumState(const TenureRow& row, const QuorumState& low, const QuorumState& high);

  // The appended view. The caller queues the matching frame for append(), seal() and truncate().
  void append(const model::BlockHeader& h, std::string_view payload, base::Instant now);
  void seal(model::Epoch epoch) { promise_.seal(epoch); }
  void truncate(const model::LogPoint& keep);
  bool commit_to(model::Lsn lsn);  // false if the commit LSN did not move
  void note_duplicate(const model::BlockHeader& h, UnsyncedWrites::Waiter waiter);
  void answer_duplicates() { unsynced_.notify(durable().lsn); }

  // The durable view, in journal order. False: the block was truncated meanwhile, or repairs nothing.
  bool block_durable(const Frame& frame, std::string payload, const std::shared_ptr<File>& file);
  bool repair_durable(const model::BlockHeader& h, std::string payload);
  void seal_durable(model::Epoch epoch);
  std::vector<TailBlock> truncate_durable(const Frame& frame);  // returns the blocks to save in the trash
  void reshape_durable(const model::LogPoint& start);

  // The caller puts next_visible() into the memtable, unless needs_snapshot(), and then calls advance().
  const TailBlock* next_visible() const;
  void advance();
  void raise_fence(uint64_t value) { fence_ = std::max(fence_.value_or(0), value); }
  void evict_newest() { tail_.evict_newest(); }
  std::vector<TailBlock> drop_tail() { return tail_.drop(); }
  // Restarts at a snapshot, after drop_tail(). Promises and waiters carry over.
  void install(const TenureRow& row);

  // The row to store. `replayed`: the position of a recovery that has not reached the index's position yet.
  QuorumRow to_row(const QuorumRow& stored, const std::optional<JournalPosition>& replayed) const;
  void row_queued() { dirty_ = false; }
  void prune_epochs(model::Lsn applied, size_t kept) { history_.prune(applied, kept); }
  bool end_trash_write(const std::string& path, bool retry);

  // Recovery, which must accept a damaged journal. The first two are followed by the matching *_durable() call.
  void replay_block(const model::BlockHeader& h, std::string_view payload);
  void replay_truncate(const model::LogPoint& keep);
  void replay_damaged(const Frame& frame);
  void replay_commit(model::Lsn lsn) { commit_ = std::max(commit_, std::min(lsn, end_.lsn)); }
  void replay_reshape(const model::LogPoint& start) { durable_ = start; }
  void require_snapshot() { needs_snapshot_ = true; }
  // Continues after blocks that are lost. `reshape`: the split or merge at that point, if any.
  void skip_to(const model::LogPoint& point, const DivideLog* reshape);
  void finish_replay(const QuorumRow& stored);

  const model::LogPoint& end() const { return end_; }
  model::LogPoint durable() const;  // without blocks that are being truncated
  model::Lsn commit() const { return commit_; }
  uint64_t begins() const { return begins_; }  // earlier journal sequences belong to an older replica
  const std::optional<uint64_t>& fence() const { return fence_; }  // at the visible point
  base::Instant last_append() const { return last_append_; }
  uint64_t bytes() const { return tail_.bytes() + unsynced_.bytes(); }
  bool needs_snapshot() const { return needs_snapshot_; }  // some records are in neither the index nor the journal
  bool incomplete() const { return needs_snapshot_ || tail_.has_hole(); }
  bool dirty() const { return dirty_; }  // the next flush must store its row
  bool idle() const { return durable_ == end_ && unsynced_.empty() && !promise_.syncing() && trash_.empty(); }

  const UnsyncedWrites& unsynced() const { return unsynced_; }
  const LogTail& tail() const { return tail_; }
  const LogHistory& history() const { return history_; }
  const EpochPromise& promise() const { return promise_; }
  const LogIndex& index() const { return locator_; }
  void footprint(base::Footprint& f) const;
  // These two are not involved in the invariants above.
  LogIndex& locator() { return locator_; }
  TrashQueue& trash() { return trash_; }

 private:
  void extend(const model::BlockHeader& h, std::string_view payload);

  UnsyncedWrites unsynced_;
  LogTail tail_;
  LogHistory history_;
  EpochPromise promise_;
  LogIndex locator_;  // of the frames that recovery would read, found without waiting; BlockIndex finds older ones
  TrashQueue trash_;
  model::LogPoint end_, durable_;
  model::Lsn commit_;
  model::Lsn stored_commit_;  // refers to the log after its last truncation, so it applies only once replay ends
  uint64_t begins_;
  std::optional<uint64_t> fence_;
  base::Instant last_append_{};
  bool needs_snapshot_;
  bool dirty_ = false;
};

}  // namespace cantle::store
