// LogBatch from blocks: the records of a log that lie in an interval, those stamped by this server in one payload,
// the others one by one with their key and version, or, of those whose own movers bring them, the versions' span alone.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"
#include "lib/control/proto/push/mover_types.h"
#include "lib/store/index/direct_reader.h"
#include "cmd/replpush/journal_reader.h"

namespace cantle::replpush {

class LogSorter {
 public:
  struct Stampers {
    std::optional<model::ServerNumber> self;  // whose records are put together; none: nobody's
    model::Incarnation incarnation;           // its present life
    std::vector<model::ServerNumber> await;
  };
  LogSorter(model::Interval interval, Stampers stampers, size_t bytes_max = model::kBlockMax)
      : interval_(std::move(interval)), stampers_(std::move(stampers)), bytes_max_(bytes_max) {}

  // False: it does not fit with what is there any more, and was not added.
  base::Result<bool> add(const model::BlockHeader& header, std::string_view payload);
  bool empty() const { return !any_; }
  size_t bytes() const { return own_.size() + foreign_bytes_ + awaited_bytes_; }  // looked at, of the interval
  void passed_gap(model::Lsn end) { gap_ = end; }
  proto::mover::LogBatch take();

 private:
  void await(const model::Version& version);
  void note_own(const model::Version& block_oldest);

  model::Interval interval_;
  Stampers stampers_;
  size_t bytes_max_;
  std::string own_;
  uint32_t own_count_ = 0;
  size_t foreign_bytes_ = 0, awaited_bytes_ = 0;
  std::vector<proto::mover::Foreign> foreign_;
  std::vector<proto::mover::Awaited> awaited_;
  model::Version own_oldest_, last_oldest_, before_oldest_;
  model::Lsn gap_;
  model::LogPoint through_;
  bool any_ = false;
};

// What the journal says of a log, and of those that were joined into it. False: it has no block of it.
bool add_logs(const store::JournalReader& journal, const model::PartitionId& partition,
              std::map<model::PartitionId, proto::mover::LogState>* logs);

using HeldLogs = std::map<model::PartitionId, model::AssignmentId>;
HeldLogs held_logs(HeldLogs before, const proto::mover::View& view);
// The logs of the held replicas that changed since the last call, and those `wanted`.
std::map<model::PartitionId, proto::mover::LogState> changed_logs(store::JournalReader& journal,
                                                                  store::DirectReader& index, const HeldLogs& held,
                                                                  std::set<model::PartitionId> wanted);

base::Result<proto::mover::SnapshotChunk> read_chunk(store::DirectReader& index, const proto::mover::ReadSnapshot& ask);

// Reads on behind `ask.after`, about ask.bytes of payload. Journal errors, a position that is retired or not in the
// log, and damage are in the answer's `end`. Only a batch of one block exceeds `bytes_max`.
proto::mover::LogRead read_batch(store::JournalReader& journal, const proto::mover::ReadLog& ask,
                                 model::ServerNumber self, size_t bytes_max = model::kBlockMax);

}  // namespace cantle::replpush
