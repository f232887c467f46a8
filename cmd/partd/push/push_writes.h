// PushWrites: clients' writes to push tables, from batching to the reply.
#pragma once

#include <unordered_map>

#include "cmd/partd/cluster/peers.h"
#include "cmd/partd/engine/engine.h"
#include "cmd/partd/health/logic/cluster_clock.h"
#include "cmd/partd/push/feed.h"
#include "lib/common/wire/client_request.h"

namespace cantle::partd {

class PushWrites {
 public:
  struct Write {
    const wire::WriteRequest& request;
    std::string_view method;
    const proto::health::ClusterClock& clock;
  };
  PushWrites(io::Loop& loop, store::Engine& engine, Peers& peers, PushFeed input)
      : loop_(loop), engine_(engine), peers_(peers), input_(std::move(input)) {}

  push::RequestId add(rpc::Responder responder);
  size_t unanswered() const { return requests_.size(); }

  void perform(push::Gather& e, const Write& write);
  void perform(push::Forward& e, const Write& write);
  void perform(push::Append& e);
  void perform(push::Send& e);
  void perform(push::Forget& e);
  void perform(push::Reply& e);

 private:
  struct Pending {  // a client's write
    rpc::Responder responder;
  };
  struct Gathered {
    std::string payload;
    uint32_t count = 0;
    bool refused = false;  // the store did not take it: nothing is sent
  };

  io::Loop& loop_;
  store::Engine& engine_;
  Peers& peers_;
  PushFeed input_;
  uint64_t last_id_ = 0;
  std::unordered_map<push::RequestId, Pending> requests_;
  std::unordered_map<push::BatchId, Gathered> batches_;
  std::string answer_;  // answers are built here
};

}  // namespace cantle::partd
