// SnapshotQueue: answers quorum.snapshot requests in turn, within the table's move_rate.
//
// The store keeps only a few snapshots open. Without a queue, hundreds of new replicas would poll for them with
// backoff and leave the disk idle. Requests that continue an open snapshot go first.
//
// Threads: the loop's. Ownership: loop, engine and throttle outlive it.
#pragma once

#include <list>

#include "cmd/partd/engine/snapshots.h"
#include "cmd/partd/quorum/logic/copy_throttle.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/timer.h"
#include "lib/common/model/messages/quorum_snapshot.h"
#include "lib/common/rpc/server.h"

namespace cantle::partd {

class SnapshotQueue {
 public:
  SnapshotQueue(io::Loop& loop, store::Snapshots& snapshots, proto::CopyThrottle& throttle)
      : loop_(loop), snapshots_(snapshots), throttle_(throttle), timer_(loop, [this] { dispatch(); }) {}

  // `rate`: bytes per second; 0 is no limit.
  void add(model::QuorumSnapshot message, uint64_t rate, rpc::Responder responder);

 private:
  static constexpr size_t kWaitingMax = 512;
  static constexpr base::Duration kWaitMax = std::chrono::seconds(3);  // less than the requester's timeout
  static constexpr base::Duration kRetry = std::chrono::milliseconds(10);

  struct Request {
    model::QuorumSnapshot message;
    uint64_t rate = 0;
    rpc::Responder responder;
    base::Instant deadline;
  };
  void dispatch();
  void read(const Request& request, const proto::CopyThrottle::Grant& grant);

  io::Loop& loop_;
  store::Snapshots& snapshots_;
  proto::CopyThrottle& throttle_;
  io::Timer timer_;
  std::list<Request> waiting_;
  size_t reading_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd
