// A duration as people write it on a command line.
#pragma once

#include <string>

#include "lib/common/base/result.h"
#include "lib/common/base/time.h"

namespace cantle::daemon {

// 250ms, 5s, 1h30m, 7d; a bare number is seconds. usage: anything else, or more than 3650 days.
base::Result<base::Duration> parse_duration(const std::string& text);

// For durations whose unit must be written, because a guessed one can delete data or hide a problem.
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
