// Reshaper: splits and merges local replicas: at the end of a push table's log, or at the cut that every replica of a
// quorum table has (S45).
#pragma once

#include <string_view>

#include "cmd/partd/engine/environment.h"
#include "lib/common/model/block.h"

namespace cantle::store {

struct DivideLog;
struct DivideNote;
struct MergeNote;

// A child of a split. If `assignment` is none, this server does not hold it: its records stay with the ended parent,
// which is set aside, until that is dropped.
struct ChildSpec {
  model::PartitionId partition;
  model::Region region;
  model::AssignmentId assignment;
};

// Two neighbours, low and high, that become one.
struct MergeSpec {
  model::PartitionId low;
  model::LogPoint low_cut;
  model::PartitionId high;
  model::LogPoint high_cut;
  model::AttemptId attempt;
  ChildSpec target;
};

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

  // Push tables: ends `parent` at its last appended LSN, and returns that point. The children accept appends at once.
  // Idempotent for one attempt. conflict: another attempt has split the parent.
  base::Result<model::LogPoint> divide(const model::PartitionId& parent, const model::AttemptId& attempt,
                                       std::string_view point, const ChildSpec& low, const ChildSpec& high, Done done);
  // Quorum tables: ends `parent` at `cut`, which must be committed and in its log. Uncommitted blocks after the cut go
  // to the trash, and committed ones can only be epoch starts. The children's logs begin at cut.lsn + 1 and chain to
  // it. They inherit the parent's epochs, log time and client sequence numbers, but no promise. Idempotent for one
  // attempt.
  //   not_found    no such replica, or its log never had that block or no longer knows it
  //   unavailable  earlier blocks are not visible yet, or later ones are moving to the trash; see retry_after_ms
  //   corrupt      the log is damaged, and may have had the cut
  //   faulted      a block other than an epoch start is committed after the cut
  //   conflict     the parent was split by another attempt, or at another point
  //   exists       a child is already here
  base::Result<model::LogPoint> divide_at(const model::PartitionId& parent, const model::LogPoint& cut,
                                          const model::AttemptId& attempt, std::string_view point, const ChildSpec& low,
                                          const ChildSpec& high, Done done);
  // Push tables: merges two neighbours, each of which ends at its last appended LSN.
  base::Result<model::LogPoint> merge_ends(const model::PartitionId& low, const model::PartitionId& high,
                                           const model::AttemptId& attempt, const ChildSpec& target, Done done);
  // Quorum tables: merges two neighbours, each of which ends at its cut as in divide_at(). No record moves: the target
  // gets the extents and client sequence numbers of both, the larger log time, and no promise. Its log begins after
  // model::merged_point(), which is returned. Errors as for divide_at(); invalid: they are not neighbours in one table.
  base::Result<model::LogPoint> merge_at(const MergeSpec& spec, Done done);

  // For recovery.
  void divide_memory(const DivideNote& note);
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
