// QuorumTails: holds the durable blocks of quorum logs until they commit, then moves them to the memtable.
#pragma once

#include <memory>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/log/log_trash.h"
#include "cmd/partd/engine/log/segments.h"
#include "cmd/partd/engine/superblock.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class QuorumTails {
 public:
  QuorumTails(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Segments& segments,
              Superblock& superblock, Memtable& memtable, LogTrash& log_trash)
      : env_(env),
        catalog_(catalog),
        journal_(journal),
        health_(health),
        segments_(segments),
        superblock_(superblock),
        memtable_(memtable),
        log_trash_(log_trash) {}

  void prefetch(const std::vector<JournalBlock>& blocks) const;  // what quorum_durable() will touch
  // The log's frames as they become durable, or are replayed. False: a block that a truncate behind it has cut.
  bool quorum_durable(Log& log, const Frame& frame, std::string payload, const std::shared_ptr<File>& file);
  base::Status let_in(Log& log);  // what is committed and durable, into the overlay as far as there is room
  void let_in_waiting();
  std::vector<TailBlock> drop_tail(Log& log);  // returns the blocks that can be saved in the trash
  QuorumRow quorum_row(const Log& log) const;
  void gather_rows();  // of quorum logs, for the half that is about to be applied
  bool rows_due() const;

  uint64_t tail_held() const { return tail_held_; }

 private:
  base::Status put_tail(Log& log, const TailBlock& block, uint64_t time_ms);
  base::Result<std::string> payload_of(const TailBlock& block);

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  Segments& segments_;
  Superblock& superblock_;
  Memtable& memtable_;
  LogTrash& log_trash_;

  uint64_t tail_held_ = 0;  // payload bytes
};

}  // namespace cantle::store
