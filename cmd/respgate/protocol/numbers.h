// Numbers in the text forms that Redis 7.0 accepts and prints.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cantle::respgate {

// Only the canonical form: no plus sign, leading zero, blank or "-0".
std::optional<int64_t> parse_integer(std::string_view text);
// These accept infinities, but not NaN or a value that is out of range.
std::optional<double> parse_double(const std::string& text);
std::optional<long double> parse_long_double(const std::string& text);

std::string format_double(double value);            // 17 significant digits
std::string format_long_double(long double value);  // up to 17 decimals, no exponent

}  // namespace cantle::respgate
