// The one rule for a connection that is kept per server: create it on first use, and follow the server's address.
//
//   std::map<model::ServerId, std::unique_ptr<rpc::Peer>> peers;
//   rpc::pooled_peer(peers[id], loop, address, identity).notify(...);
#pragma once

#include <memory>

#include "lib/common/rpc/peer.h"

namespace cantle::rpc {

// Fills an empty `slot`. If the address has changed, calls in progress fail as if the connection had broken.
inline Peer& pooled_peer(std::unique_ptr<Peer>& slot, io::Loop& loop, const io::Address& address,
                         const Identity& identity) {
  if (slot)
    slot->move_to(address);
  else
    slot = std::make_unique<Peer>(loop, address, PeerOptions{.identity = identity});
  return *slot;
}

}  // namespace cantle::rpc
