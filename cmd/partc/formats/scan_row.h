// The rows of `partc scan -o tsv` and `partc get -o tsv`:
//
//   key [point] value version [lsn lag_ms] [expires_ms ttl_ms]
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace cantle::client {

struct ScanRow {
  std::string_view key{}, point{}, value{};  // still escaped
  std::string_view version{};
  bool shows_expiry = false;  // it was printed with --show-ttl
  std::optional<uint64_t> expires_ms{};
};

// None if `line` is not such a row.
std::optional<ScanRow> parse_scan_row(std::string_view line, bool spatial);

}  // namespace cantle::client
