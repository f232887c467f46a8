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

}  // namespace cantle::model
