// Rebalancer: adds automatic placement to a simulated cluster with one table (S51 to S60).
//
// While faults strike, an operator adds, drains and reweights servers, changes the replica count, cancels transitions
// and restarts routegen. All decisions come from production code: route::Watch, route::plan_table and
// proto::next_move_batch. Their transactions arrive late, out of order, or not at all.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "cmd/mdserver/meta/logic/move_batch.h"
#include "cmd/routegen/logic/watch.h"
#include "lib/common/coord/layout.h"
#include "test/sim/coord.h"

namespace cantle::sim {

class Rebalancer {
 public:
  struct Hooks {
    std::function<std::shared_ptr<const model::Metadata>()> map;
    std::function<void(const std::vector<model::Operation>&)> commit;
    std::function<bool(const model::ServerId&)> live;
    std::function<bool()> striking;
  };
  // The servers are p1 to p<servers>. Those past `members` arrive later.
  Rebalancer(Scheduler& scheduler, CoordService& coord, Hooks hooks, size_t servers, size_t members,
             std::vector<uint32_t> replica_counts);

  // Puts the servers on `hosts` hosts in turn, and sets how long one may be down before it is marked dead.
  void use_hosts(size_t hosts, Duration dead_timeout);
  std::function<void()> on_submit;  // if set, it is called with servers() as a transaction's author saw them

  // Why the table is not yet at rest and balanced. Empty: it is.
  std::string unsettled() const;
  const std::vector<route::Server>& servers() const { return servers_; }

 private:
  void turn();
  void operate();
  void watch();
  void move();
  void submit(std::vector<model::Operation> operations, bool bound_to_base);
  route::Server& server(const model::ServerId& id);

  Scheduler& scheduler_;
  CoordService& coord_;
  Hooks hooks_;
  std::vector<route::Server> servers_;
  std::vector<uint32_t> replica_counts_;
  route::Watch watch_;
  bool started_ = false;
  size_t in_flight_ = 0;
};

}  // namespace cantle::sim
