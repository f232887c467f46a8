#include "cmd/respgate/protocol/numbers.h"

#include <array>
#include <cctype>
#include <cerrno>
#include <cmath>
#include <cstdio>
#include <cstdlib>

#include "lib/common/base/integer.h"

namespace cantle::respgate {

namespace {

constexpr size_t kFloatTextMax = 5120;  // fits every long double in fixed notation

template <class T>
std::optional<T> parse_float(const std::string& text, T (*convert)(const char*, char**)) {
  if (text.empty() || text.size() >= kFloatTextMax || std::isspace(static_cast<unsigned char>(text[0])) != 0)
    return std::nullopt;
  char* end = nullptr;
  errno = 0;
  const T value = convert(text.c_str(), &end);
  const bool out_of_range = errno == ERANGE && (std::isinf(value) || value == 0);
  if (end != text.data() + text.size() || out_of_range || std::isnan(value)) return std::nullopt;
  return value;
}

}  // namespace

std::optional<int64_t> parse_integer(std::string_view text) {
  if (text.starts_with("-0") || (text.size() > 1 && text[0] == '0')) return std::nullopt;
  return base::parse_integer<int64_t>(text);
}

std::optional<double> parse_double(const std::string& text) { return parse_float<double>(text, std::strtod); }

std::optional<long double> parse_long_double(const std::string& text) {
  return parse_float<long double>(text, std::strtold);
}

std::string format_double(double value) {
  if (std::abs(value) < 1e15 && value == std::trunc(value) && (value != 0 || !std::signbit(value)))
    return std::to_string(static_cast<int64_t>(value));
  std::array<char, 32> text{};
  return {text.data(), static_cast<size_t>(std::snprintf(text.data(), text.size(), "%.17g", value))};
}

std::string format_long_double(long double value) {
  std::string text(kFloatTextMax, '\0');
  text.resize(static_cast<size_t>(std::snprintf(text.data(), text.size(), "%.17Lf", value)));
  text.erase(text.find_last_not_of('0') + 1);
  if (text.ends_with('.')) text.pop_back();
  return text == "-0" ? "0" : text;
}

}  // namespace cantle::respgate
