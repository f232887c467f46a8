// Server: serves one table to Redis clients. See respgate(8). It stores nothing that another gateway would need.
#pragma once

#include "cmd/respgate/server/connection.h"

namespace cantle::respgate {

class Server {
 public:
  Server(io::Loop& loop, const gateway::Discovery& discovery, const Options& options)
      : state_(loop, discovery, options),
        budget_{options.buffered_bytes_max},
        connections_(loop, options.connections_max, budget_, [this](auto conn, auto closed, bool refused) {
          return std::make_shared<Connection>(state_, budget_, std::move(conn), std::move(closed), refused);
        }) {}

  io::ConnectionSet<Connection>& connections() { return connections_; }
  GatewayState& state() { return state_; }

 private:
  GatewayState state_;
  io::BufferBudget budget_;
  io::ConnectionSet<Connection> connections_;
};

}  // namespace cantle::respgate
