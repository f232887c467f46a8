// Serves `link.check`; see lib/control/model/link_messages.h.
#pragma once

#include "lib/common/rpc/server.h"

namespace cantle::partd {

void serve_link_check(io::Loop& loop, rpc::Server& server);

}  // namespace cantle::partd
