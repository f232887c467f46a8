// Splits and trims text. The results point into the argument, so it must not be a temporary string.
// Abseil's functions do not serve: in Debian 12, its string_view is not std::string_view.
#pragma once

#include <concepts>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cantle::base {

// Keeps empty parts: "a,,b" has three, and an empty text has one.
inline std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (size_t from = 0;;) {
    const size_t end = text.find(separator, from);
    parts.push_back(text.substr(from, end - from));
    if (end == std::string_view::npos) return parts;
    from = end + 1;
  }
}
void split(std::same_as<std::string> auto&& text, char separator) = delete;

inline std::vector<std::string_view> split_nonempty(std::string_view text, char separator) {
  auto parts = split(text, separator);
  std::erase(parts, std::string_view());
  return parts;
}
void split_nonempty(std::same_as<std::string> auto&& text, char separator) = delete;

// Removes the text up to and including the next separator, and returns it without the separator: "a,b" gives "a" and
// leaves "b".
inline std::string_view take_until(std::string_view& text, char separator) {
  const size_t end = text.find(separator);
  if (end == std::string_view::npos) return std::exchange(text, text.substr(text.size()));
  const std::string_view word(text.data(), end);
  text.remove_prefix(end + 1);
  return word;
}

// Removes leading and trailing spaces, tabs and carriage returns.
inline std::string_view trim_blanks(std::string_view text) {
  const size_t first = text.find_first_not_of(" \t\r");
  if (first == std::string_view::npos) return text.substr(text.size());
  return text.substr(first, text.find_last_not_of(" \t\r") - first + 1);
}

}  // namespace cantle::base
