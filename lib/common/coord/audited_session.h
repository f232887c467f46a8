// Wraps a session so that every change passes through Options::audit.
#pragma once

#include "lib/common/coord/coord.h"

namespace cantle::coord {

// Returns `session` itself if `options` has no audit function.
std::unique_ptr<Session> with_audit(io::Loop& loop, std::unique_ptr<Session> session, const Options& options);

}  // namespace cantle::coord
