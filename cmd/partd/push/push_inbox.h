// PushInbox: requests of other servers that wait for the push state machine or the store.
#pragma once

#include <deque>
#include <unordered_map>

#include "cmd/partd/engine/engine.h"
#include "cmd/partd/push/feed.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"
#include "lib/common/rpc/server.h"

namespace cantle::partd {

class PushInbox {
 public:
  struct Call {  // a message of another server, or of a mover
    rpc::Responder responder;
    enum class Kind : uint8_t { write, bulk, drop } kind = Kind::write;
    std::string records;       // until it is appended
    model::PartitionId log{};  // bulk
  };
  PushInbox(io::Loop& loop, store::Engine& engine, const proto::PushServer& machine, PushFeed input)
      : loop_(loop), engine_(engine), machine_(machine), input_(std::move(input)) {}

  push::CallId add(Call call);
  std::string_view records(push::CallId id) const { return calls_.at(id).records; }
  void refuse(push::CallId id, const base::Error& error) { calls_.extract(id).mapped().responder.fail(error); }
  std::string bulk_reply(const model::PartitionId& log, model::Lsn lsn) const;

  void perform(push::AppendReceived& e);
  void perform(push::Answer& e);

 private:
  void append_received(push::CallId id, const model::PartitionId& log);
  void append_waiting();

  io::Loop& loop_;
  store::Engine& engine_;
  const proto::PushServer& machine_;
  PushFeed input_;
  uint64_t last_id_ = 0;
  std::unordered_map<push::CallId, Call> calls_;
  // Movers' blocks for which the store has no room yet, in the order they came.
  struct WaitingBlock {
    push::CallId call = 0;
    model::PartitionId log;
    base::Instant until;
    size_t bytes = 0;
  };
  std::deque<WaitingBlock> waiting_blocks_;
  size_t waiting_block_bytes_ = 0;
  io::Timer room_timer_{loop_, [this] { append_waiting(); }};
};

}  // namespace cantle::partd
