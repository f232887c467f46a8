// Log: the in-memory state of one local replica: its row, its life cycle and its log positions. It does no I/O.
//
// Invariants
//   * Outside recovery, each block follows end(), and the applied point never moves back within one log.
//   * A closed log never reopens.
//
// Ownership: the Catalog holds the live logs. A queued journal block keeps its log alive until it is durable.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "cmd/partd/engine/state/quorum_state.h"
#include "lib/store/index/rows.h"

namespace cantle::store {

constexpr size_t kTailBlocksMax = size_t{1} << 20;  // blocks per log that are not visible; take() refuses more
constexpr uint64_t kLocalRoom = 512;  // journal bytes reserved for each quorum log's seals, markers and epoch starts

class Log : public std::enable_shared_from_this<Log> {
 public:
  explicit Log(TenureRow row);
  Log(TenureRow row, const Log& parent);                // the child of a split
  Log(TenureRow row, const Log& low, const Log& high);  // the target of a merge

  // Push logs only.
  void append(const model::BlockHeader& h);
  void block_durable(const model::BlockHeader& h);

  // The split or merge that created this log is in the journal, and then in the index.
  void reshape_durable(const model::LogPoint& start);
  void reshape_applied() { indexed_ = true; }
  // Results of a flush. They are ignored if `begins` shows that a snapshot or another replica has replaced the log.
  void point_applied(const model::LogPoint& point, uint64_t begins);
  void row_applied(const QuorumRow& stored);
  // Mirrors an index transaction that changes the assignment or the bootstrap, repair or tombstone state.
  void update_metadata(const std::function<void(TenureRow&)>& change);

  void close() { stage_ = Stage::closed; }
  void note_ingest() { ingested_ = true; }
  // Between begin_install() and end_install(), a quorum log takes seals but no blocks, truncations or commits.
  void begin_install();
  void install(const TenureRow& stored);
  void end_install();

  // Recovery.
  void replay_block(const model::BlockHeader& h);  // push logs; it need not follow end()
  void replay_restart();                           // push logs: a later replica starts again at LSN 1
  void replay_reshape(const model::LogPoint& start);
  // Continues after blocks that are lost, or after a split or merge whose parents are.
  void skip_to(const model::LogPoint& point, const DivideLog* reshape = nullptr);
  void start_at(const model::LogPoint& start, const DivideLog* reshape);
  // False if the replica is already marked, or was repaired after that journal sequence.
  bool mark_damaged(uint64_t sequence);
  void index_rebuilt() { row_.applied = quorum_ ? quorum_->tail().visible() : end_; }

  const TenureRow& row() const { return row_; }
  TenureId id() const { return {row_.partition, row_.assignment}; }
  QuorumState* quorum() { return quorum_.get(); }  // null for a push table
  const QuorumState* quorum() const { return quorum_.get(); }
  const model::LogPoint& end() const { return quorum_ ? quorum_->end() : end_; }
  model::LogPoint durable() const { return quorum_ ? quorum_->durable() : durable_; }
  model::Lsn seen() const { return quorum_ ? quorum_->tail().visible().lsn : durable_.lsn; }  // by reads
  bool open() const { return stage_ != Stage::closed; }
  bool installing() const { return stage_ == Stage::installing; }
  bool indexed() const { return indexed_; }  // its row is in the index
  bool intact() const { return row_.whole && !(quorum_ && quorum_->incomplete()); }
  // If so, the index may hold newer records than the log.
  bool has_snapshot_records() const { return ingested_ || row_.hollow; }
  void footprint(base::Footprint& f) const {
    f.add_members(quorum_, row_.hollow);
    f.add(row_.parts.data());
    if (quorum_) quorum_->footprint(f);
  }

 private:
  enum class Stage : uint8_t { open, installing, closed };

  // Every block reads these, so they share a cache line with the start of the row.
  std::unique_ptr<QuorumState> quorum_;
  Stage stage_ = Stage::open;
  bool indexed_ = true;
  bool ingested_ = false;
  TenureRow row_;
  model::LogPoint end_, durable_;  // push logs only
};

// Positions before the index's own from which recovery must read for this replica.
std::vector<JournalPosition> needs_of(const TenureRow& row);

}  // namespace cantle::store
