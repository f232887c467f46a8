// The syntax of cantle.conf(5).
//
// A TOML library cannot read it, because values may be unquoted and backslashes are literal. CLI11's own reader has no
// line numbers and treats '#' inside quotes as a comment.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::daemon {

constexpr size_t kConfigBytesMax = size_t{1} << 20;

struct ConfigLine {
  std::vector<std::string> sections;  // from [a.b] and from a dotted name
  std::string name;
  std::vector<std::string> values;
  bool bare = false;  // a name without "="
  uint64_t line = 0;
};

// Errors start with "line N: ".
base::Result<std::vector<ConfigLine>> parse_config(std::string_view text);

}  // namespace cantle::daemon
