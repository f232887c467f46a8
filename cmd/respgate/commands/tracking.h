// The subcommands of CLIENT for client-side caching. Tracker sends the invalidations.
#pragma once

#include "cmd/respgate/commands/command.h"

namespace cantle::respgate {

Outcome client_tracking(Caller& caller, const Args& args);
Outcome client_caching(Caller& caller, const Args& args);
Outcome client_getredir(Caller& caller, const Args& args);
Outcome client_trackinginfo(Caller& caller, const Args& args);

}  // namespace cantle::respgate
