// Tells whether the partitions of a push table have changed, without reading them.
//
// A replica's records change only if its log grows, its server restarts, or a snapshot or repair bypasses the log. The
// start position of a watch reports all three.
#pragma once

#include "lib/client/client.h"
#include "lib/client/watch/logic/cursor.h"

namespace cantle::backup {

// One position per partition, for changed_keys(). Its checksum is a hash of `salt` and of the positions of all
// replicas, and is absent if one of them does not answer. Runs the client's loop.
proto::watch::Cursor push_positions(client::Client& client, const model::Metadata& map, const std::string& salt);

}  // namespace cantle::backup
