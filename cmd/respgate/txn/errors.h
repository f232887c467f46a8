// Error replies that originate in the cluster.
#pragma once

#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::respgate {

constexpr const char* kPartialFlushNote = " (some keys may already be deleted)";

// The error reply for a failed request. It keeps the code and detail, so decide by those and not by the text. The code
// is outcome_unknown only if the request wrote.
base::Error resp_error(const base::Error& error, bool wrote);
// Whether the request was retried until its deadline, rather than refused at once.
bool is_try_again(const base::Error& error);
bool is_standby(const base::Error& error);
// For a table whose stored redis_format is still 2 or 3.
std::string field_ttl_advice(std::string_view table);

}  // namespace cantle::respgate
