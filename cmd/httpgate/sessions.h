// The session types that httpgate shares with respgate.
#pragma once

#include "lib/gateway/sessions.h"

namespace cantle::httpgate {

using Discovery = gateway::Discovery;
using Session = gateway::Session;
using Sessions = gateway::Sessions;

}  // namespace cantle::httpgate
