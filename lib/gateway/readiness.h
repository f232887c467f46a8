// Readiness: answers a load balancer's checks of a gateway, and gives the balancer time to react to a shutdown.
//
// A gateway is ready if it reaches a partition server that is not cut off from the others. It has no token of its own,
// so it cannot check tables. Servers are contacted only for a check, and concurrent checks share the answer.
//
// Threads: the loop's. Ownership: no callback runs after destruction.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/base/lifetime.h"
#include "lib/common/coord/timers.h"
#include "lib/common/rpc/peer.h"
#include "lib/gateway/sessions.h"

namespace cantle::gateway {

class Readiness {
 public:
  using Done = std::function<void(const base::Status&)>;

  Readiness(io::Loop& loop, Discovery discovery) : loop_(loop), discovery_(std::move(discovery)) {}

  // May call `done` at once. Anyone may check, so an error names no server; the log does.
  void check(Done done);
  // Fails all further checks. Calls `drain` after `delay`, or at once if there has been no recent check.
  void shut_down(base::Duration delay, std::function<void()> drain);
  bool shutting_down() const { return shutting_down_; }

 private:
  void update_addresses();
  void probe();
  void finish(bool ready);

  io::Loop& loop_;
  const Discovery discovery_;
  std::vector<io::Address> addresses_ = discovery_.endpoints;  // the next probe starts at the front
  std::map<std::string, rpc::Peer> peers_;                     // by address
  std::vector<Done> waiting_;
  std::optional<base::Instant> checked_at_;
  std::string failure_;  // of the current probe
  bool ready_ = true, refreshing_ = false, shutting_down_ = false;
  coord::LoopTimers timers_{loop_};
  base::Lifetime lifetime_;
};

}  // namespace cantle::gateway
