// Times as operators write them.
#pragma once

#include <cstdint>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/base/utc_text.h"

namespace cantle::backup {

using base::instant_text;
using base::utc_text;

// True for "5m ago" and "now".
bool is_relative_time(const std::string& text);
// Accepts a date and time with a zone, "@" and Unix seconds, "5m ago" and "now". Other text is a usage error.
base::Result<uint64_t> parse_time(const std::string& text, uint64_t now_ms);

}  // namespace cantle::backup
