// Serves `gateway.report` and `processes`, so that zkctl status can name gateways with expiring certificates and the
// hosts of servers that are down. Nothing is stored on disk.
#pragma once

#include "lib/client/servers.h"
#include "lib/common/rpc/server.h"

namespace cantle::partd {

// `servers` outlives `server`.
void serve_process_list(io::Loop& loop, rpc::Server& server, const client::Servers& servers);

}  // namespace cantle::partd
