// Expiry times after kExpiresMaxMs. Redis clients use them for "forever", and expect to read them back exactly.
//
// Servers store them. Tools and httpgate otherwise refuse them as input, where they suggest a wrong unit.
#pragma once

#include <cstdint>

#include "lib/common/model/expiry.h"

namespace cantle::model {

constexpr uint64_t kFarExpiresMaxMs = INT64_MAX;

constexpr bool is_far_expiry(uint64_t expires_ms) { return expires_ms > kExpiresMaxMs; }

}  // namespace cantle::model
