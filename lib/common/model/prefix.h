// The range of the keys that start with a prefix.
#pragma once

#include <string>

#include "lib/common/model/interval.h"

namespace cantle::model {

inline Interval prefix_keys(const std::string& prefix) {
  auto end = prefix.substr(0, prefix.find_last_not_of('\xff') + 1);
  if (!end.empty()) end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return {prefix, end};
}

// The keys that start with `prefix` and lie in [begin, end). An empty argument sets no restriction.
inline Interval select_keys(const std::string& prefix, const std::string& begin, const std::string& end) {
  return prefix_keys(prefix).intersect({begin, end});
}

}  // namespace cantle::model
