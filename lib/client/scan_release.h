// Ends a consistent scan before its last page, so that its server can drop the snapshot at once.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "lib/client/client.h"

namespace cantle::client {

// `cursor` is that of the last page received. If it names no snapshot, nothing is sent. `done` runs within a second,
// perhaps before this returns. A failure is ignored, because the snapshot also expires by itself.
// `backup` is that of the scan's requests.
void release_scan(Client& client, const std::string& table, std::string_view cursor, std::function<void()> done = {},
                  bool backup = false);

}  // namespace cantle::client
