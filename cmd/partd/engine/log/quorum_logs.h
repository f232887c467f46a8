// QuorumLogs: validates requests to append to, commit, seal, truncate or repair a quorum log, applies them to its
// QuorumState and queues their frames.
//
// The log is the same on every replica, and a block counts once it is committed. The replication protocol decides when
// to call what:
//   TRY_ASSIGN(auto header, logs.build(partition, {BlockKind::data, epoch, commit}, payload, done));  // leader
//   TRY_ASSIGN(auto point, logs.take(partition, header, payload, done));                              // follower
//   TRY(logs.commit(partition, lsn));
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "cmd/partd/engine/admission.h"
#include "cmd/partd/engine/environment.h"
#include "lib/common/base/footprint.h"
#include "lib/common/model/block.h"
#include "lib/common/model/cut.h"
#include "lib/common/model/messages/quorum_snapshot.h"
#include "lib/common/model/quorum.h"

namespace cantle::store {

class QuorumState;

// A block for the leader to build. A block of a kind other than data takes one LSN, and its payload describes it.
struct BuildSpec {
  model::BlockKind kind = model::BlockKind::data;
  model::Epoch epoch;
  model::Lsn commit;  // as known now
  // The caller limits its writes with QuorumLogs::overloaded(), so this block is not refused with OVERLOADED.
  bool throttled = false;
};

// The state of one quorum log.
struct QuorumLog {
  model::LogPoint end, durable;  // appended; on the disk
  model::Lsn commit;             // the highest that is known, at most `end`
  model::Lsn visible;            // to reads; lags behind `commit` while the memtable is full
  uint64_t log_time_ms = 0;      // the sum of elapsed_ms of the blocks up to `visible`
  model::Epoch promised;         // by the newest seal, even if it is not durable yet
  model::Epoch highest;          // of any block or seal that the log ever had
  std::vector<model::EpochStart> epochs;
  std::vector<model::CutMark> cuts;  // model::CutTable tells from them whether the log ends in a split or merge
  // False: an unapplied block is unreadable or may be missing. `end` is where the chain continues after it.
  bool whole = true;
  bool hole = false;  // such a block is known, or blocks are missing, so nothing more is committed here
  bool known = true;  // false: the promise or the end of the log may be among the unreadable blocks (R16)
};

class QuorumLogs {
 public:
  QuorumLogs(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Superblock& superblock,
             JournalQueue& queue, Memtable& memtable, LogReader& log_reader, QuorumTails& tails, Applier& applier)
      : env_(env),
        catalog_(catalog),
        journal_(journal),
        health_(health),
        superblock_(superblock),
        queue_(queue),
        memtable_(memtable),
        log_reader_(log_reader),
        tails_(tails),
        applier_(applier) {}

  // Gets the block's last point once it is durable. cancelled: it was truncated meanwhile.
  using Taken = std::function<void(base::Result<model::LogPoint>)>;
  // True if a leader should delay new writes. `unbuilt_bytes`: writes that it has admitted but not passed to build().
  bool overloaded(const model::PartitionId& partition, uint64_t unbuilt_bytes) const;
  // Appends the leader's next block, and fills in its region, LSNs, chain, times and checksums. Each record's version
  // is quorum_version() of its LSN (wire::stamp_records). Errors as for Appender::append().
  base::Result<model::BlockHeader> build(const model::PartitionId& partition, const BuildSpec& spec,
                                         std::string payload, Taken done);
  // Appends a block exactly as its leader built it. A block that is already here is confirmed again.
  //   malformed    the block is not valid
  //   catching_up  earlier blocks are missing
  //   diverged     this log has another block at its position or before it
  //   unavailable  it is too old to be compared
  base::Result<model::LogPoint> take(const model::PartitionId& partition, const model::BlockHeader& h,
                                     std::string payload, Taken done, Sync sync = Sync::now);
  // A majority has this very log up to `lsn`. Those blocks become visible as soon as they are durable; an LSN past the
  // end of the log is not remembered. The commit LSN in a block's header has the same effect.
  base::Status commit(const model::PartitionId& partition, model::Lsn lsn);
  void footprint(const model::PartitionId& partition, base::Footprint& f) const;  // of build(), take() and commit()
  // A promise only grows: a lower one succeeds and changes nothing.
  base::Status seal(const model::PartitionId& partition, model::Epoch promised, Done done);
  // Removes the blocks after `keep`, the end of a block, at once. That is durable when `done` is called, and before any
  // later block is. not_found: no such block; faulted: a removed block would be committed.
  base::Status truncate(const model::PartitionId& partition, const model::LogPoint& keep, Done done);
  std::optional<QuorumLog> state(const model::PartitionId& partition) const;
  // The next missing blocks that another replica may have (R16). Empty if there are none, or only a snapshot can help.
  std::optional<model::LogGap> gap(const model::PartitionId& partition) const;
  // Fills a gap with all its blocks, which are written at the end of the journal and stay in memory until they are
  // applied. The committed ones become visible. They count as missing until `done` and never afterwards, so confirming
  // a later block confirms them too.
  //   conflict             that is not the log's gap
  //   malformed, diverged  these are not the missing blocks
  //   unavailable          there is no room for them now
  base::Status mend(const model::PartitionId& partition, const model::LogGap& missing, std::vector<model::Block> blocks,
                    Done done);

  uint64_t mended_blocks() const { return mended_blocks_; }

 private:
  base::Status check_queue(uint64_t payload_bytes) const;
  base::Status check_memtable(const QuorumState& q, uint64_t payload_bytes) const;
  base::Status can_add(const Log& log, model::BlockKind kind, uint64_t payload_bytes) const;
  base::Status check_block(const Log& log, const model::BlockHeader& h, std::string_view payload) const;
  base::Result<model::LogPoint> take_again(Log& log, const model::BlockHeader& h, Taken done);
  void add_log_block(Log& log, const model::BlockHeader& h, std::string&& payload, Taken&& done, Sync sync,
                     base::Instant now);

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  Superblock& superblock_;
  JournalQueue& queue_;
  Memtable& memtable_;
  Admission admission_{env_, catalog_, journal_, health_, memtable_};
  LogReader& log_reader_;
  QuorumTails& tails_;
  Applier& applier_;

  uint64_t mended_blocks_ = 0;
};

}  // namespace cantle::store
