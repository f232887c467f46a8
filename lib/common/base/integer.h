// Parses integers strictly: digits, with a leading minus sign only for a signed type. Spaces, a plus sign, a prefix
// such as 0x, and a value outside the type's range give no result. Leading zeros are accepted.
#pragma once

#include <charconv>
#include <concepts>
#include <optional>
#include <string_view>

namespace cantle::base {

// Removes an integer from the start of `text`: "12-34" gives 12 and leaves "-34". A failure leaves `text` unchanged.
template <std::integral Integer>
std::optional<Integer> take_integer(std::string_view& text, int radix = 10) {
  Integer value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, radix);
  if (error != std::errc{}) return std::nullopt;
  text.remove_prefix(static_cast<size_t>(end - text.data()));
  return value;
}

// Ignores the text after the integer.
template <std::integral Integer>
std::optional<Integer> leading_integer(std::string_view text) {
  return take_integer<Integer>(text);
}

// The whole text must be one integer.
template <std::integral Integer>
std::optional<Integer> parse_integer(std::string_view text, int radix = 10) {
  const auto value = take_integer<Integer>(text, radix);
  return text.empty() ? value : std::nullopt;
}

}  // namespace cantle::base
