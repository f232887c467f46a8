// A duration as people write it on a command line.
#pragma once

#include <string>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"

namespace cantle::daemon {

// 250ms, 5s, 1h30m, 7d; a bare number is seconds. usage: anything else, or more than 3650 days.
base::Result<base::Duration> parse_duration(const std::string& text);

}  // namespace cantle::daemon
