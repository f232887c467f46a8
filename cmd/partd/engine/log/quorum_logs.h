// QuorumLogs: validates requests to append to, commit, seal, truncate or repair a quorum log, applies them to its
// QuorumState and queues their frames.
#pragma once

#include <optional>
#include <vector>

#include "cmd/partd/engine/admission.h"
#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/superblock.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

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

  bool overloaded(const model::PartitionId& partition, uint64_t unbuilt_bytes) const;
  base::Result<model::BlockHeader> build(const model::PartitionId& partition, const BuildSpec& spec,
                                         std::string payload, Engine::Taken done);
  base::Result<model::LogPoint> take(const model::PartitionId& partition, const model::BlockHeader& h,
                                     std::string payload, Engine::Taken done, Sync sync);
  base::Status commit_log(const model::PartitionId& partition, model::Lsn lsn);
  base::Status seal_log(const model::PartitionId& partition, model::Epoch promised, Done done);
  base::Status truncate_log(const model::PartitionId& partition, const model::LogPoint& keep, Done done);
  std::optional<QuorumLog> quorum_state(const model::PartitionId& partition) const;
  std::optional<model::LogGap> gap(const model::PartitionId& partition) const;
  base::Status mend(const model::PartitionId& partition, const model::LogGap& missing, std::vector<model::Block> blocks,
                    Done done);

  uint64_t mended_blocks() const { return mended_blocks_; }

 private:
  base::Status check_queue(uint64_t payload_bytes) const;
  base::Status check_memtable(const QuorumState& q, uint64_t payload_bytes) const;
  base::Status can_add(const Log& log, model::BlockKind kind, uint64_t payload_bytes) const;
  base::Status check_block(const Log& log, const model::BlockHeader& h, std::string_view payload) const;
  base::Result<model::LogPoint> take_again(Log& log, const model::BlockHeader& h, Engine::Taken done);
  void add_log_block(Log& log, const model::BlockHeader& h, std::string&& payload, Engine::Taken&& done, Sync sync,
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
