// SnapshotSender: reads the source's index in chunks and sends them, or only the records that the target lacks.
//
// Invariant: a chunk is sent only after the previous one is confirmed. At most one more is read ahead.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "cmd/replpush/logic/stream_channel.h"
#include "cmd/replpush/logic/stream_quota.h"

namespace cantle::proto::mover {

class SnapshotSender {
 public:
  SnapshotSender(Counters& counters, const Target& target, StreamQuota& quota, StreamChannel& channel)
      : counters_(counters), target_(target), quota_(quota), channel_(channel) {}

  void start(model::FillRole role, const std::string& filled_to);
  void read_more(Effects& out);
  void add(SnapshotChunk read, base::Instant now, Effects& out);
  enum class Progress : uint8_t { none, chunk, complete };
  Progress step(base::Instant now, Effects& out);  // sends the first chunk, or removes it once the target has it
  ReplyOutcome on(const Digested& in);
  ReplyOutcome on(const Confirmed& in);

  void reset() { chunks_.clear(); }  // together with the quota and the channel
  void forget_progress() { copied_to_.clear(); }
  bool empty() const { return chunks_.empty(); }

 private:
  struct Done {};
  struct Comparing {
    uint64_t ticket;
    Bytes records;
    std::vector<size_t> ends;  // offset of the end of each record
  };
  struct Chunk {
    std::variant<Done, Comparing, OutgoingBlock> stage;
    size_t bytes;  // charged to the quota
    std::string through_key;
    bool last;
  };

  Counters& counters_;
  const Target& target_;
  StreamQuota& quota_;
  StreamChannel& channel_;
  model::FillRole role_ = model::FillRole::none;
  bool lacked_ = true;  // the target lacked records of the last chunk that was compared
  std::vector<Chunk> chunks_;
  std::string read_to_, copied_to_;  // the last key read, and the last that the target has
};

}  // namespace cantle::proto::mover
