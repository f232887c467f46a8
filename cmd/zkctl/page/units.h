// Sizes and durations in readable units.
#pragma once

#include <array>
#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>

namespace cantle::zkctl {

inline std::string bytes_text(std::optional<uint64_t> bytes) {
  if (!bytes) return "–";
  constexpr std::array kUnits{"B", "KiB", "MiB", "GiB", "TiB"};
  auto value = static_cast<double>(*bytes);
  size_t unit = 0;
  for (; value >= 1024 && unit + 1 < kUnits.size(); unit++) value /= 1024;
  char text[32];
  std::snprintf(text, sizeof text, "%.*f %s", unit == 0 ? 0 : 1, value, kUnits[unit]);
  return text;
}

inline std::string period_text(uint64_t ms) {
  const uint64_t seconds = ms / 1000, minutes = seconds / 60, hours = minutes / 60;
  if (hours >= 48) return std::to_string(hours / 24) + " d";
  if (hours >= 2) return std::to_string(hours) + " h";
  return minutes >= 2 ? std::to_string(minutes) + " min" : std::to_string(seconds) + " s";
}

}  // namespace cantle::zkctl
