// Times as operators write them.
#pragma once

#include <cstdint>
#include <string>

#include "lib/common/base/result.h"

namespace cantle::backup {

// "2026-03-01T14:05:00Z", and with milliseconds "2026-03-01T14:05:00.250Z".
std::string utc_text(uint64_t ms);
std::string instant_text(uint64_t ms);
// True for "5m ago" and "now".
bool is_relative_time(const std::string& text);
// Accepts a date and time with a zone, "@" and Unix seconds, "5m ago" and "now". Other text is a usage error.
base::Result<uint64_t> parse_time(const std::string& text, uint64_t now_ms);

}  // namespace cantle::backup
