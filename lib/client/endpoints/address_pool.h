// AddressPool: sends a read-only request to whichever of several servers can answer it.
//
// Addresses are tried in order (lib/client/transport/hedge.h). The address that answered moves to the front.
//
// Threads: the loop's. Ownership: no callback runs after destruction; do not destroy it inside one.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "lib/client/transport/hedge.h"
#include "lib/common/coord/timers.h"
#include "lib/common/rpc/peer.h"

namespace cantle::client {

class AddressPool {
 public:
  struct Request {
    std::string method, params;
    base::Duration timeout;
    std::function<base::Status(std::string_view reply)> accept;  // an error moves on to the next address
    std::function<void(base::Status)> done;
  };

  AddressPool(io::Loop& loop, rpc::Identity identity) : loop_(loop), identity_(std::move(identity)) {}

  // Addresses that were already in the pool keep their order.
  void assign(const std::vector<io::Address>& addresses);
  // Later connections refuse servers of any other cluster.
  void pin(const model::ClusterUuid& cluster) { identity_.cluster = cluster; }
  const model::ClusterUuid& cluster() const { return identity_.cluster; }
  // Makes the next request start at another address.
  void rotate();
  void ask(Request request);

 private:
  struct Search;
  struct Link {
    std::unique_ptr<rpc::Peer> peer;
    model::ClusterUuid cluster;
  };
  rpc::Peer& peer(const io::Address& address);
  bool settles(Search& search, const io::Address& address, const base::Status& status);

  io::Loop& loop_;
  rpc::Identity identity_;
  std::vector<io::Address> order_;
  std::map<std::string, Link> links_;
  coord::LoopTimers timers_{loop_};
};

}  // namespace cantle::client
