#include "lib/common/daemon/duration.h"

#include <cmath>

#include "lib/common/base/duration_text.h"

namespace cantle::daemon {

base::Result<base::Duration> parse_duration(const std::string& text) {
  const auto ms = base::parse_milliseconds(text, std::chars_format::general);
  if (!ms || *ms > 3650 * 86400e3)
    return base::fail(base::Code::usage,
                      "'" + text + "' is not a valid duration (examples: 250ms, 5s, 2m, 1h, 1h30m; at most 3650d)");
  return base::Duration(std::llround(*ms * 1e6));
}

}  // namespace cantle::daemon
