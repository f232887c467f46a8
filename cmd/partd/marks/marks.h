// Marks: the methods `mark`, `fence`, `fence.list`, `table.access`, `mark.step` and `scan.keep`.
//
// The server that receives a request coordinates the mark (cmd/partd/marks/logic/taker.h), so a slow or distant client
// cannot prolong the pause. Requests for snapshots share marks (cmd/partd/marks/logic/reader_queue.h).
#pragma once

#include "cmd/partd/cluster/peers.h"
#include "cmd/partd/health/logic/cluster_clock.h"
#include "cmd/partd/marks/holder.h"
#include "cmd/partd/marks/logic/reader_queue.h"
#include "cmd/partd/marks/logic/taker.h"
#include "cmd/partd/storage.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/io/timer.h"

namespace cantle::partd::marks {

class Marks {
 public:
  Marks(const Holder::Parts& parts, Storage& storage, Peers& peers, const proto::health::ClusterClock& clock)
      : loop_(parts.loop),
        storage_(storage),
        peers_(peers),
        clock_(clock),
        tables_(parts.tables),
        scans_(parts.scans),
        holder_(parts) {}

  void add_handlers(rpc::Server& server);
  void report(model::StatusReply& status) const;

 private:
  struct Taking {
    proto::marks::Taker taker;
    uint64_t id = 0;
    model::MarkRequest request;
    std::string principal;
    Holder::Done done;
  };
  using Replies = std::vector<proto::marks::ReaderQueue::Reply>;

  base::Status take(const rpc::Call& call, const rpc::Responder& responder);
  base::Result<std::set<model::ServerId>> servers_of(const model::MarkRequest& request);
  // `done` may be called before this returns.
  void coordinate(const model::MarkRequest& request, const std::string& principal, Holder::Done done);
  base::Status enqueue(model::MarkRequest request, const rpc::Call& call, const rpc::Responder& responder);
  void serve_readers();
  void reply(const Replies& replies);
  void send(const std::shared_ptr<Taking>& taking, const std::vector<proto::marks::Taker::Send>& sends);
  base::Status step(const rpc::Call& call, const rpc::Responder& responder);
  base::Status keep(const rpc::Call& call, const rpc::Responder& responder);

  io::Loop& loop_;
  Storage& storage_;
  Peers& peers_;
  const proto::health::ClusterClock& clock_;
  const Tables& tables_;
  KeptScans& scans_;
  Holder holder_;
  std::map<model::TableUuid, proto::marks::ReaderQueue> queues_;
  std::map<uint64_t, Holder::Done> readers_;  // in the queues, by ID
  uint64_t last_reader_ = 0, snapshot_marks_ = 0;
  io::Timer timer_{loop_, [this] { serve_readers(); }};
  base::Lifetime lifetime_;
};

}  // namespace cantle::partd::marks
