// Unix times as text in UTC.
#pragma once

#include <array>
#include <cstdint>
#include <ctime>
#include <string>

namespace cantle::base {

// `format` is that of strftime(3). The default gives "2026-03-01T14:05:00Z".
inline std::string utc_text(uint64_t ms, const char* format = "%FT%TZ") {
  const auto seconds = static_cast<std::time_t>(ms / 1000);
  std::tm parts{};
  std::array<char, 64> text{};
  ::gmtime_r(&seconds, &parts);
  return {text.data(), std::strftime(text.data(), text.size(), format, &parts)};
}

// "2026-03-01T14:05:00.250Z"
inline std::string instant_text(uint64_t ms) {
  return utc_text(ms, "%FT%T.") + std::to_string(1000 + ms % 1000).substr(1) + "Z";
}

}  // namespace cantle::base
