// ChunkSender: prepares the keys of a large transaction, or checks its ranges. It decodes a few chunks at a time and
// divides them under the current partition maps.
//
// Ownership: it is kept alive by the calls and timers that it waits for.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "cmd/partd/txn/logic/slice_queue.h"
#include "cmd/partd/txn/peer_calls.h"
#include "cmd/partd/txn/uploads.h"
#include "lib/common/coord/timers.h"

namespace cantle::partd::txn {

// Turns an operation of a request into one of a part. All TTLs of an attempt count from `ttl_from`.
void adapt_to_part(model::TxnOp& op, base::WallMs ttl_from);
// The client knows only the home partition, so an error from another one has to say where it arose.
void locate_error(base::Error& error, const model::TxnOp& op, const QuorumRequests& quorum);

class ChunkSender : public std::enable_shared_from_this<ChunkSender> {
 public:
  struct Task {
    std::shared_ptr<const Upload> upload;
    bool prepares = false;
    model::TxnPartRequest common{};  // without a table and operations
    base::WallMs ttl_from = 0;
    base::Instant deadline{};
    base::Duration call_limit{};
    std::function<void()> progressed{};
    // After an error, the caller must release `locks`.
    std::function<void(base::Result<model::TxnPartReply>, std::vector<model::TxnKey> locks)> done{};
  };
  ChunkSender(io::Loop& loop, coord::Timers& timers, const QuorumRequests& quorum, PeerCalls& calls, Task task)
      : loop_(loop), timers_(timers), quorum_(quorum), calls_(calls), task_(std::move(task)) {}

  void start();

 private:
  const std::vector<Chunk>& chunks() const { return task_.prepares ? task_.upload->keys : task_.upload->ranges; }
  void advance();
  base::Status send(const proto::txn::Slice& slice);
  PartCall call_for(proto::txn::Slice slice, std::span<model::TxnOp> ops);
  void replied(const proto::txn::Slice& slice, base::Result<model::TxnPartReply> reply);

  io::Loop& loop_;
  coord::Timers& timers_;
  QuorumRequests quorum_;
  PeerCalls& calls_;
  Task task_;
  proto::txn::SliceQueue queue_;
};

}  // namespace cantle::partd::txn
