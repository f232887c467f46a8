// The syntax of durations, shared by flags, HTTP parameters and TTLs.
#pragma once

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <string_view>
#include <utility>

namespace cantle::base {

// The milliseconds in "250ms", "1.5h" or "1h30m0s". Units must descend, and a bare number is seconds.
inline std::optional<double> parse_milliseconds(std::string_view text, std::chars_format format) {
  constexpr std::array<std::pair<std::string_view, double>, 8> kUnits{
      {{"d", 86400e3}, {"h", 3600e3}, {"m", 60e3}, {"s", 1e3}, {"ms", 1}, {"us", 1e-3}, {"µs", 1e-3}, {"ns", 1e-6}}};
  double total = 0;
  const auto* next_unit = kUnits.begin();
  do {
    double number = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, format);
    if (error != std::errc{} || !(number >= 0)) return std::nullopt;
    text.remove_prefix(static_cast<size_t>(end - text.data()));
    if (text.empty() && next_unit == kUnits.begin()) return number * 1e3;
    const auto name = text.substr(0, text.find_first_of("0123456789."));
    const auto* unit = std::find_if(next_unit, kUnits.end(), [&](const auto& u) { return u.first == name; });
    if (unit == kUnits.end()) return std::nullopt;
    total += number * unit->second;
    next_unit = unit + 1;
    text.remove_prefix(name.size());
  } while (!text.empty());
  return total;
}

}  // namespace cantle::base
