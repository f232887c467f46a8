#include "cmd/partc-backup/backup/time_text.h"

#include <absl/strings/ascii.h>
#include <absl/strings/match.h>
#include <absl/time/time.h>

#include <algorithm>
#include <optional>

#include "lib/common/base/duration_text.h"
#include "lib/common/base/printable.h"

namespace cantle::backup {
namespace {

constexpr uint64_t kLastTimeMs = 253402300799999;  // the end of the year 9999

std::optional<double> parse_date(const std::string& text, const char* zone) {
  for (const std::string format :
       {"%Y-%m-%d%ET%H:%M:%E*S", "%Y-%m-%d %H:%M:%E*S", "%Y-%m-%d%ET%H:%M", "%Y-%m-%d %H:%M"})
    if (absl::Time time; absl::ParseTime(format + zone, text, &time, nullptr))
      return static_cast<double>(absl::ToUnixMillis(time));
  return std::nullopt;
}

}  // namespace

bool is_relative_time(const std::string& text) {
  const auto rest = absl::StripAsciiWhitespace(text);
  return rest == "now" || absl::EndsWith(rest, " ago");
}

base::Result<uint64_t> parse_time(const std::string& text, uint64_t now_ms) {
  std::string rest(absl::StripAsciiWhitespace(text));
  std::optional<double> ms;
  if (rest == "now") return now_ms;
  if (rest.ends_with(" ago")) {
    rest.resize(rest.size() - 4);
    // A bare number would be taken for seconds.
    if (const auto ago = base::parse_milliseconds(rest, std::chars_format::fixed);
        ago && absl::ascii_isalpha(static_cast<unsigned char>(rest.back())))
      ms = static_cast<double>(now_ms) - *ago;
  } else if (rest.starts_with('@') && rest.find_first_not_of("0123456789.", 1) == std::string::npos) {
    if ((ms = base::parse_milliseconds(rest.substr(1), std::chars_format::fixed))) *ms += 0.001;  // rounding
  } else {
    std::replace(rest.begin(), rest.end(), ',', '.');  // as from date -Ins
    if (rest.ends_with(" UTC")) rest.replace(rest.size() - 4, 4, "Z");
    ms = parse_date(rest, " %Ez");
    if (!ms && parse_date(rest, ""))
      return base::fail(base::Code::usage, "the time " + base::excerpt(text) +
                                               " has no zone; append Z for UTC, or an offset such as +01:00");
  }
  if (ms && *ms >= 0 && *ms <= static_cast<double>(kLastTimeMs)) return static_cast<uint64_t>(*ms);
  return base::fail(base::Code::usage, "cannot read the time " + base::excerpt(text) +
                                           "; use 2026-03-01T14:05:00Z, '5m ago', or @ and Unix seconds");
}

}  // namespace cantle::backup
