#include "lib/common/model/expiry.h"

#include <charconv>
#include <cmath>

#include "lib/common/base/duration_text.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/map/metadata.h"

namespace cantle::model {

// No server has an incarnation with the top bit set, so no server assigns such a version to a write.
constexpr uint64_t kExpiredBit = uint64_t{1} << 63;

base::Result<uint64_t> parse_ttl(std::string_view text) {
  if (text == "never") return 0;
  const double ms = base::parse_milliseconds(text, std::chars_format::fixed).value_or(-1);
  if (ms >= 1 && ms <= static_cast<double>(kTtlMaxMs)) return static_cast<uint64_t>(std::llround(ms));
  return base::fail(base::Code::invalid, "invalid TTL " + base::excerpt(text) +
                                             "; use a duration from 1ms to 3650d, such as 30s, 5m or 12h, or 'never'");
}

base::Result<uint64_t> parse_ttl_option(std::string_view text) {
  return base::parse_milliseconds(text, std::chars_format::fixed).value_or(-1) == 0 ? 0 : parse_ttl(text);
}

Version expiry_version(const Version& record) {
  return Version::make(record.ms(), record.counter(), record.server(), {record.incarnation().value | kExpiredBit});
}

bool is_expiry_version(const Version& version) { return (version.incarnation().value & kExpiredBit) != 0; }

uint64_t default_ttl_ms(const Metadata& table) {
  if (table.format < kTtlFormat) return 0;
  const auto it = table.options.find("ttl");
  return it == table.options.end() ? 0 : parse_ttl_option(it->second).value_or(0);
}

}  // namespace cantle::model
