// Durations whose unit must be written, because a guessed one can delete data or hide a problem.
#pragma once

#include <string>

#include "lib/common/daemon/duration.h"

namespace cantle::daemon {

// usage: `text` is a bare number. For example, users write --keep 7 for seven days or seven backups.
inline base::Status require_unit(const std::string& name, const std::string& text) {
  const bool number = text.find_first_not_of("0123456789.eE+") == std::string::npos;
  if (!number || !parse_duration(text)) return base::ok();
  return base::fail(base::Code::usage, name + " " + text + " has no unit; write " + text + "d for days, " + text +
                                           "h for hours, " + text + "m for minutes or " + text + "s for seconds");
}

// parse_duration() for the flag `name`, with a unit.
inline base::Result<base::Duration> parse_period(const std::string& name, const std::string& text) {
  TRY(require_unit(name, text));
  return parse_duration(text);
}

}  // namespace cantle::daemon
