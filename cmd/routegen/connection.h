// Connection: routegen's event loop and its clients of the coordination service and the metadata servers.
#pragma once

#include "lib/client/rebalancer.h"
#include "lib/daemon/app.h"
#include "lib/io/loop.h"

namespace cantle::routegen {

constexpr const char* kWatchTask = "routegen-watch";  // the ephemeral znode of the active `routegen watch`

struct Connection {
  base::Status open(const daemon::GlobalFlags& flags);

  io::Loop loop;
  std::unique_ptr<coord::SyncSession> session;
  std::optional<client::CoordServers> addresses;
  std::optional<client::MdClient> md;
  std::optional<client::Rebalancer> cluster;
};

}  // namespace cantle::routegen
