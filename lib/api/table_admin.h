// Creates and drops tables through the partition servers.
//
// Each attempt looks the table up with `table.find`, and sends the change to the server that answered. A lost reply
// therefore needs no state on the servers: the next lookup shows whether the change happened. Before it succeeds, a
// call waits for the reachable servers to learn of the result, and evicts an outdated map from the client.
//
// Threads: the loop's. A task belongs to the client::Cancellation scope in which it starts.
#pragma once

#include <string>

#include "lib/client/client.h"
#include "lib/common/io/task.h"
#include "lib/common/model/messages/table_admin.h"

namespace cantle::api {

// condition_failed: the table exists with another keyspace or replication than `request` names. Without a
// replication, a new table is a quorum table.
io::Task<> create_table(client::Client& client, model::TableCreateRequest request, base::Duration timeout);
io::Task<> drop_table(client::Client& client, std::string table, base::Duration timeout);

}  // namespace cantle::api
