// Reshaper: splits and merges local replicas: at the end of a push table's log, or at the cut that every replica of a
// quorum table has (S45).
#pragma once

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/health.h"
#include "cmd/partd/engine/index/applier.h"
#include "cmd/partd/engine/index/memtable.h"
#include "cmd/partd/engine/log/checkpoints.h"
#include "cmd/partd/engine/log/journal_queue.h"
#include "cmd/partd/engine/log/log_reader.h"
#include "cmd/partd/engine/log/quorum_logs.h"
#include "cmd/partd/engine/log/quorum_tails.h"
#include "cmd/partd/engine/log/segments.h"
#include "lib/store/journal/journal.h"

namespace cantle::store {

class Reshaper {
 public:
  Reshaper(const Environment& env, Catalog& catalog, Journal& journal, Health& health, Segments& segments,
           JournalQueue& queue, Memtable& memtable, LogReader& log_reader, QuorumTails& tails, Applier& applier,
           Checkpoints& checkpoints, QuorumLogs& quorum)
      : env_(env),
        catalog_(catalog),
        journal_(journal),
        health_(health),
        segments_(segments),
        queue_(queue),
        memtable_(memtable),
        log_reader_(log_reader),
        tails_(tails),
        applier_(applier),
        checkpoints_(checkpoints),
        quorum_(quorum) {}

  base::Result<model::LogPoint> divide(const model::PartitionId& parent, const model::AttemptId& attempt,
                                       std::string_view point, const ChildSpec& low, const ChildSpec& high, Done done);
  base::Result<model::LogPoint> divide_at(const model::PartitionId& parent, const model::LogPoint& cut,
                                          const model::AttemptId& attempt, std::string_view point, const ChildSpec& low,
                                          const ChildSpec& high, Done done);
  void divide_memory(const DivideNote& note);
  base::Result<model::LogPoint> merge_ends(const model::PartitionId& low, const model::PartitionId& high,
                                           const model::AttemptId& attempt, const ChildSpec& target, Done done);
  base::Result<model::LogPoint> merge_at(const MergeSpec& spec, Done done);
  void merge_memory(const MergeNote& note);

 private:
  base::Result<model::LogPoint> divided(const model::PartitionId& parent, const model::AttemptId& attempt) const;
  base::Result<model::LogPoint> begin_divide(const Log& log, DivideNote note, const ChildSpec& low,
                                             const ChildSpec& high, Done done);
  base::Status end_at(Log& log, const model::LogPoint& cut);
  base::Result<DivideLog> log_at(Log& log, const model::LogPoint& cut);
  base::Status can_merge(const MergeSpec& spec) const;
  base::Result<model::LogPoint> merged(const MergeSpec& spec, bool cuts) const;
  base::Result<model::LogPoint> begin_merge(MergeNote note, const MergeSpec& spec, Done done);

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Health& health_;
  Segments& segments_;
  JournalQueue& queue_;
  Memtable& memtable_;
  LogReader& log_reader_;
  QuorumTails& tails_;
  Applier& applier_;
  Checkpoints& checkpoints_;
  QuorumLogs& quorum_;
};

}  // namespace cantle::store
