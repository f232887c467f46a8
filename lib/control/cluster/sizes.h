// Reads partition sizes and free disk space from the running partition servers, for placement.
#pragma once

#include "lib/client/servers.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/rpc/identity.h"
#include "lib/control/route/cluster_load.h"

namespace cantle::client {

// Asks all servers at once and leaves out those that do not answer in time. Runs the event loop, so it may not be
// called from a callback.
std::vector<model::StatusReply> read_statuses(io::Loop& loop, Servers& servers, const rpc::Identity& identity,
                                              base::Duration timeout);
// The same with a timeout of two seconds.
route::Sizes read_sizes(io::Loop& loop, Servers& servers, const rpc::Identity& identity);

}  // namespace cantle::client
