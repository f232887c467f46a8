// Connection: routegen's event loop and its clients of the coordination service and the metadata servers.
#pragma once

#include "lib/client/cluster/cluster.h"
#include "lib/common/daemon/app.h"
#include "lib/common/io/loop.h"
#include "lib/control/cluster/rebalancer.h"
#include "lib/control/cluster/sizes.h"

namespace cantle::routegen {

constexpr const char* kWatchTask = "routegen-watch";  // the ephemeral znode of the active `routegen watch`

struct Connection {
  explicit Connection(const daemon::GlobalFlags& flags)
      : clients(loop, flags, {.role = "routegen", .invalid_name = base::Code::usage}) {}
  base::Status open() {
    TRY(clients.connect());
    cluster.emplace(session(), clients.md());
    return base::ok();
  }
  coord::SyncSession& session() { return clients.session(); }
  // Asks the running partition servers.
  route::Sizes sizes() { return client::read_sizes(loop, clients.servers(), clients.identity()); }
  base::Result<route::ClusterLoad> load() { return cluster->load(sizes()); }

  io::Loop loop;
  client::Cluster clients;
  std::optional<client::Rebalancer> cluster;
};

}  // namespace cantle::routegen
