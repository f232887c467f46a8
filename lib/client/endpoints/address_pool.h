// AddressPool: sends a read-only request to whichever of several servers can answer it.
//
// Addresses are tried in order (lib/client/transport/hedge.h). The address that answered moves to the front.
//
// Threads: the loop's. Ownership: cancel its tasks only together with its destruction, and not inside a callback.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "lib/client/transport/hedge.h"
#include "lib/common/coord/timers.h"
#include "lib/common/io/task.h"
#include "lib/common/rpc/peer.h"

namespace cantle::client {

class AddressPool {
 public:
  using Accept = std::function<base::Status(std::string_view reply)>;  // an error moves on to the next address

  AddressPool(io::Loop& loop, rpc::Identity identity) : loop_(loop), identity_(std::move(identity)) {}

  // Addresses that were already in the pool keep their order.
  void assign(const std::vector<io::Address>& addresses);
  // Later connections refuse servers of any other cluster.
  void pin(const model::ClusterUuid& cluster) { identity_.cluster = cluster; }
  const model::ClusterUuid& cluster() const { return identity_.cluster; }
  // Makes the next request start at another address.
  void rotate();
  io::Task<> ask(std::string method, std::string params, base::Duration timeout, Accept accept);

 private:
  struct Link {
    std::unique_ptr<rpc::Peer> peer;
    model::ClusterUuid cluster;
  };
  rpc::Peer& peer(const io::Address& address);

  io::Loop& loop_;
  rpc::Identity identity_;
  std::vector<io::Address> order_;
  std::map<std::string, Link> links_;
  coord::LoopTimers timers_{loop_};
};

}  // namespace cantle::client
