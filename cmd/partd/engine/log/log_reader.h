// LogReader: finds and reads the blocks of quorum logs in the journal.
#pragma once

#include <optional>
#include <vector>

#include "cmd/partd/engine/catalog.h"
#include "cmd/partd/engine/environment.h"
#include "cmd/partd/engine/log/segments.h"
#include "lib/store/journal/journal.h"
#include "lib/store/journal/log_scan.h"
#include "lib/store/journal/log_walk.h"

namespace cantle::store {

class LogReader {
 public:
  LogReader(const Environment& env, Catalog& catalog, Journal& journal, Segments& segments)
      : env_(env), catalog_(catalog), journal_(journal), segments_(segments) {}

  base::Result<std::optional<model::LogPoint>> find_point(Log& log, model::Lsn lsn);
  base::Result<JournalPosition> place_of(Log& log, model::Lsn lsn);
  base::Result<std::vector<model::Block>> read_log(const model::PartitionId& partition, model::Lsn from,
                                                   size_t bytes_max);
  // Shows the log's durable blocks that end at or behind `from`, until `each` says false.
  base::Status walk(const Log& log, model::Lsn from, JournalPosition at, bool payload, const LogWalk::Each& each);
  void stream_log(const model::PartitionId& partition, model::Lsn from, size_t bytes_max, Engine::SeeBlock see,
                  Engine::LocateBlock locate, Done done);
  base::Result<std::vector<model::Block>> read_gap(const model::PartitionId& partition, const model::LogGap& missing);
  base::Result<Engine::Behind> read_behind(const model::PartitionId& partition, model::Lsn after, size_t bytes_max);
  void forget_segment(uint64_t segment);
  void recovered(const JournalPosition& end);
  // Drops the marks that recovery would not rebuild.
  void trim_marks();

 private:
  base::Result<LogCursor> seek(const Log& log, model::Lsn from);
  base::Result<Frame> frame_at(const Log& log, model::Lsn lsn);

  const Environment& env_;
  Catalog& catalog_;
  Journal& journal_;
  Segments& segments_;

  uint64_t trimmed_at_ = 0;  // segment
  SegmentFiles files_{env_.disk};
};

}  // namespace cantle::store
