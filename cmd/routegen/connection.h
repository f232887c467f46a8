// Connection: routegen's event loop and its clients of the coordination service and the metadata servers.
#pragma once

#include "lib/client/rebalancer.h"
#include "lib/client/sizes.h"
#include "lib/daemon/app.h"
#include "lib/io/loop.h"

namespace cantle::routegen {

constexpr const char* kWatchTask = "routegen-watch";  // the ephemeral znode of the active `routegen watch`

struct Connection {
  base::Status open(const daemon::GlobalFlags& flags);
  // Asks the running partition servers.
  route::Sizes sizes() { return client::read_sizes(loop, *addresses, identity); }
  base::Result<route::ClusterLoad> load() { return cluster->load(sizes()); }

  rpc::Identity identity;
  io::Loop loop;
  std::unique_ptr<coord::SyncSession> session;
  std::optional<client::CoordServers> addresses;
  std::optional<client::MdClient> md;
  std::optional<client::Rebalancer> cluster;
};

}  // namespace cantle::routegen
