// Watches: answers the `watch` RPC. A request with nothing to report waits until a matching record is committed. The
// server keeps no state for a watcher between requests, so a slow consumer costs it one reply at most.
//
// One change can wake thousands of requests. They build their replies in turn, as the server's ReplyBudget has room,
// and equal changes in those replies are kept once.
#pragma once

#include <memory>

#include "cmd/partd/tables.h"

namespace cantle::partd {

class Watches {
 public:
  struct Parts {
    io::Loop& loop;
    const RunState& run_state;
    Storage& storage;
    coord::Session& session;
    const coord::Layout& layout;
    const Tables& tables;
    const proto::PushServer& push;
    const Quorum& quorum;
  };
  explicit Watches(const Parts& parts);
  ~Watches();

  void add_handlers(rpc::Server& server);
  void tick();
  // Answers the waiting requests and refuses new ones, so that they do not delay a shutdown.
  void stop();
  // Whether a request waits for a change of this key.
  bool is_awaited(const model::PartitionId& partition, std::string_view routing_key) const;
  void report(model::StatusReply& status) const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace cantle::partd
