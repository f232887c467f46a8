#include "cmd/partc/formats/scan_row.h"

#include <algorithm>

#include "cmd/partc/formats/input_expiry.h"
#include "lib/common/base/bytes.h"
#include "lib/common/base/text.h"
#include "lib/common/model/far_expiry.h"
#include "lib/common/model/series.h"
#include "lib/common/model/version.h"

namespace cantle::client {

// A SHA-1 has the same length, but not the zero bits of a timestamp or LSN and of a server number.
static bool is_version(std::string_view text) {
  const auto version = model::Version::from_bytes(base::from_hex(text).value_or(""));
  return version && version->ms() >> 43 == 0 && version->server().value >> 16 == 0;
}

std::optional<ScanRow> parse_scan_row(std::string_view line, bool spatial) {
  const size_t version = spatial ? 3 : 2;
  const auto tabs = static_cast<size_t>(std::count(line.begin(), line.end(), '\t'));
  if (tabs != version && tabs != version + 2 && tabs != version + 4) return std::nullopt;
  const auto cells = base::split(line, '\t');
  if (!is_version(cells[version])) return std::nullopt;
  ScanRow row{.key = cells[0], .point = spatial ? cells[1] : std::string_view(), .value = cells[version - 1]};
  row.version = cells[version];
  if (tabs == version) return row;
  const auto is_number = [](std::string_view cell) { return model::parse_number(cell).value_or(-1) >= 0; };
  const auto expiry = cells[tabs - 1], ttl = cells[tabs];
  // An LSN is far smaller than a Unix time in milliseconds, and a far expiry time has a TTL to match.
  if (const auto ms = parse_expiry(expiry);
      ms && *ms != 0 && is_number(ttl) &&
      *ms <= model::kExpiresMaxMs + static_cast<uint64_t>(model::parse_number(ttl).value_or(0)))
    row.expires_ms = *ms;
  row.shows_expiry = row.expires_ms || (expiry.empty() && ttl.empty());
  const bool aged = is_number(cells[version + 1]) && is_number(cells[version + 2]);
  const bool valid = tabs == version + 2 ? row.shows_expiry || aged : row.shows_expiry && aged;
  return valid ? std::optional(row) : std::nullopt;
}

}  // namespace cantle::client
