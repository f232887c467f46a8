// get_many() from snapshots, for keys that keep changing. Internal to lib/client.
#pragma once

#include <string>
#include <vector>

#include "lib/client/bulk.h"
#include "lib/client/scan/instant_read.h"

namespace cantle::client {

// `keys` are valid, and there is at least one.
void get_from_snapshots(Client& client, const MapPtr& map, std::vector<std::string> keys, const ReadDeadline& deadline,
                        Done<Values> done);

}  // namespace cantle::client
