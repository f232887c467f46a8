#include "cmd/respgate/blocking/wait.h"

#include <cmath>

#include "cmd/respgate/protocol/numbers.h"

namespace cantle::respgate {

base::Result<int64_t> timeout_seconds_arg(const std::string& arg) {
  const auto seconds = parse_long_double(arg);
  if (!seconds) return base::fail(base::Code::invalid, "ERR timeout is not a float or out of range");
  const auto ms = std::ceil(*seconds * 1000);  // a short timeout must not become 0, which means no limit
  // Redis reports an overflow in the same way.
  if (ms < 0 || ms >= 0x1p63L) return base::fail(base::Code::invalid, "ERR timeout is negative");
  return static_cast<int64_t>(ms);
}

base::Result<int64_t> timeout_ms_arg(const std::string& arg) {
  const auto ms = parse_integer(arg);
  if (!ms) return base::fail(base::Code::invalid, "ERR timeout is not an integer or out of range");
  if (*ms < 0) return base::fail(base::Code::invalid, "ERR timeout is negative");
  return *ms;
}

}  // namespace cantle::respgate
