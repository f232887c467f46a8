// Reads the newest push version that any server has published in its directory marker (lib/control/coord/dir_marker.h).
// A server whose clock is unconfirmed orders its writes after it.
#pragma once

#include <functional>

#include "lib/common/base/time.h"
#include "lib/common/coord/coord.h"
#include "lib/common/coord/layout.h"

namespace cantle::partd {

// Reports the time of that version. A marker that cannot be read counts as 0.
void read_published_version(coord::Session& session, const coord::Layout& layout,
                            std::function<void(base::WallMs)> done);

}  // namespace cantle::partd
