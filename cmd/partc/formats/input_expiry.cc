#include "cmd/partc/formats/input_expiry.h"

#include <absl/time/time.h>

#include <algorithm>
#include <cmath>

#include "cmd/partc/formats/input_point.h"
#include "lib/common/base/printable.h"
#include "lib/common/base/text.h"
#include "lib/common/model/expiry.h"
#include "lib/common/model/series.h"

namespace cantle::client {
namespace {

bool is_bare_number(const std::string& text) { return text.find_first_not_of("0123456789.") == std::string::npos; }

base::Result<uint64_t> read_ttl_text(std::string_view name, const std::string& text) {
  if (is_bare_number(text) && may_separate_thousands(text, '.'))
    return base::fail(base::Code::invalid,
                      "the point in " + text + " may separate thousands; remove it, or add a unit such as s");
  auto ms = model::parse_ttl(is_bare_number(text) && name.ends_with("_ms") ? text + "ms" : text);
  if (!ms) ms.error().text += "; use --expires-field if it is a time";
  return ms;
}

base::Result<int64_t> read_date_text(std::string text, const std::string& zone_name) {
  const auto refuse = [shown = base::excerpt(text)](const char* problem) {
    return base::fail(base::Code::invalid, shown + problem);
  };
  if (text.ends_with(" UTC")) text.replace(text.size() - 4, 4, "Z");
  std::ranges::replace(text, 'T', ' ');
  for (const std::string format : {"%Y-%m-%d %H:%M:%E*S", "%Y-%m-%d %H:%M", "%Y-%m-%d"}) {
    const bool date_only = !format.contains(':');
    absl::Time time;
    if (!date_only && absl::ParseTime(format + " %Ez", text, &time, nullptr)) return absl::ToUnixMillis(time);
    if (!absl::ParseTime(format, text, &time, nullptr)) continue;
    absl::TimeZone zone;
    if (zone_name.empty() || !absl::LoadTimeZone(zone_name, &zone))
      return refuse(" has no time zone; name it with --time-zone, such as UTC or Europe/Berlin");
    const auto civil = absl::ToCivilSecond(time, absl::UTCTimeZone());
    if (date_only) return absl::ToUnixMillis(absl::FromCivil(civil, zone));  // also if a clock change skips midnight
    const auto local = zone.At(civil);
    if (local.kind != absl::TimeZone::TimeInfo::UNIQUE)
      return refuse(" is skipped or repeated by a clock change; add its offset, such as +01:00");
    return absl::ToUnixMillis(local.pre + (time - absl::FromCivil(civil, absl::UTCTimeZone())));
  }
  return refuse(" is not a time; expected 2030-01-31, 2030-01-31 23:59:00Z, Unix seconds or milliseconds, or never");
}

base::Result<uint64_t> read_expiry_text(const std::string& text, const std::string& zone) {
  // Since 2001, Unix seconds have at least 10 digits, and milliseconds 13. A smaller number is probably a TTL.
  constexpr double kMsMin = 1e12;
  double ms = 0;
  if (is_bare_number(text) && std::ranges::count(text, '.') <= 1) {
    ms = std::strtod(text.c_str(), nullptr);
    if (ms < model::kExpiresInputMinMs) ms *= 1000;
    if (ms < kMsMin)
      return base::fail(base::Code::invalid,
                        text + " is too small for a Unix time; use --ttl-field for a duration, or write never");
  } else {
    TRY_ASSIGN(const int64_t date, read_date_text(text, zone));
    ms = static_cast<double>(date);
  }
  if (ms < 1 || ms > model::kExpiresMaxMs)
    return base::fail(base::Code::invalid, base::excerpt(text) + " is not between the years 1970 and 9999");
  return static_cast<uint64_t>(std::llround(ms));
}

}  // namespace

base::Result<uint64_t> parse_expiry(std::string_view text) {
  const auto ms = model::parse_number(text).value_or(-1);
  if (ms != 0 && ms < model::kExpiresInputMinMs) return base::fail(base::Code::invalid, kBadExpiryField);
  return static_cast<uint64_t>(ms);
}

base::Status set_lifetime(Entry& entry, const ParserOptions& options, std::string_view name, std::string_view text) {
  const std::string field(base::trim_blanks(text));
  if (field.empty() && !options.expiry_times) return base::ok();
  // Redis writes -1 for a permanent key, and PostgreSQL infinity.
  base::Result<uint64_t> ms = 0;
  if (!field.empty() && field != "never" && field != "-1" && field != "infinity")
    ms = options.expiry_times ? read_expiry_text(field, options.time_zone) : read_ttl_text(name, field);
  if (!ms) return base::fail(base::Code::invalid, "field " + base::excerpt(name) + ": " + ms.error().text);
  (options.expiry_times ? entry.expires_ms : entry.ttl_ms) = *ms;
  return base::ok();
}

}  // namespace cantle::client
