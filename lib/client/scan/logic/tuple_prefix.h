// The keys that a tuple prefix selects; see cantle(7).
//
// In a packed tuple, a zero byte ends a string or a nested tuple, unless 0xFF follows and makes it part of the
// contents. So ("a") is a byte prefix of ("a\0b"). No element starts with 0xFF, which tells the two cases apart.
#pragma once

#include <string>
#include <string_view>

#include "lib/common/model/prefix.h"

namespace cantle::client {

// As model::select_keys(). With `tuple`, the prefix is a packed tuple, and matches whole elements only.
inline model::Interval select_keys(const std::string& prefix, bool tuple, const std::string& begin,
                                   const std::string& end) {
  const auto keys = model::select_keys(prefix, begin, end);
  return tuple && !prefix.empty() ? keys.intersect({prefix, prefix + '\xff'}) : keys;
}

}  // namespace cantle::client
