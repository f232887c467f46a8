// LogReader: finds and reads the blocks of quorum logs in the journal.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "cmd/partd/engine/environment.h"
#include "lib/common/model/block.h"
#include "lib/common/model/messages/quorum_snapshot.h"
#include "lib/common/model/quorum.h"
#include "lib/store/journal/log_scan.h"
#include "lib/store/journal/log_walk.h"

namespace cantle::store {

struct LogCursor;

class LogReader {
 public:
  LogReader(const Environment& env, Catalog& catalog, Journal& journal, Segments& segments)
      : env_(env), catalog_(catalog), journal_(journal), segments_(segments) {}

  // Durable blocks, starting with the one that holds `from`: about bytes_max of payload, and at least one block unless
  // `from` is past the end.
  //   not_found    the log is not retained that far back
  //   unavailable  the block is being looked up; retry
  //   corrupt      the block is damaged
  base::Result<std::vector<model::Block>> read_log(const model::PartitionId& partition, model::Lsn from,
                                                   size_t bytes_max);
  // Gets a block's header, and the verified bytes of its header and payload as the journal stores them.
  using SeeBlock = std::function<void(const model::BlockHeader& header, std::string_view bytes)>;
  // If given, it may get a payload of 64 KiB or more instead, unread and unchecked, as a place in a file.
  // The segment can be reused at any time, so the receiver of the bytes must verify them against the header.
  using LocateBlock =
      std::function<void(const model::BlockHeader& header, const std::shared_ptr<File>& file, uint64_t offset)>;
  // read_log() on a read thread, where `see` and `locate` run. `done` runs on the loop, never inside this call. It gets
  // an error only if the first block could not be read, and ok if there was none.
  void stream_log(const model::PartitionId& partition, model::Lsn from, size_t bytes_max, SeeBlock see,
                  LocateBlock locate, Done done);
  // The blocks that fill another replica's gap. not_found: this log lacks them; too_large: they exceed kGapBytesMax;
  // other errors as for read_log().
  base::Result<std::vector<model::Block>> read_gap(const model::PartitionId& partition, const model::LogGap& missing);
  struct Behind {
    model::LogPoint end, after;  // of the durable log; of the block that ends at `after`
    std::vector<model::Block> blocks;
  };
  // About bytes_max of durable blocks, for a replica whose log ends at `after`. not_found: no block ends there; other
  // errors as for read_log().
  base::Result<Behind> read_behind(const model::PartitionId& partition, model::Lsn after, size_t bytes_max);
  // The point of the block that ends at `lsn`. Empty if there is none or that is unknown; read_log() tells which.
  std::optional<model::LogPoint> point_at(const model::PartitionId& partition, model::Lsn lsn);

  // For the other parts of the engine.
  base::Result<std::optional<model::LogPoint>> find_point(Log& log, model::Lsn lsn);
  base::Result<JournalPosition> place_of(Log& log, model::Lsn lsn);
  // Shows the log's durable blocks that end at or after `from`, until `each` returns false.
  base::Status walk(const Log& log, model::Lsn from, JournalPosition at, bool payload, const LogWalk::Each& each);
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
