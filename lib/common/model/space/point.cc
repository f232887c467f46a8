#include "lib/common/model/space/point.h"

#include <array>
#include <bit>
#include <charconv>
#include <cmath>

#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/model/record.h"

namespace cantle::model {
namespace {

constexpr uint64_t kSignBit = uint64_t{1} << 63;
using Coordinates = std::array<double, kDimensionsMax>;

char point_tag(size_t dimensions) { return static_cast<char>(0xf7 + dimensions); }

// Integers that sort like the doubles. Negative zero becomes zero.
uint64_t sortable_bits(double x) {
  const auto bits = std::bit_cast<uint64_t>(x == 0 ? 0.0 : x);
  return (bits & kSignBit) != 0 ? ~bits : bits | kSignBit;
}

Coordinates deinterleave(size_t dimensions, std::string_view code) {
  Coordinates point{};
  for (size_t d = 0; d < dimensions; d++) {
    uint64_t bits = 0;
    for (size_t at = d; at < 64 * dimensions; at += dimensions)
      bits = (bits << 1) | ((uint64_t{static_cast<uint8_t>(code[1 + (at / 8)])} >> (7 - (at % 8))) & 1);
    point[d] = std::bit_cast<double>((bits & kSignBit) != 0 ? bits ^ kSignBit : ~bits);
  }
  return point;
}

bool has_point_code(size_t dimensions, std::string_view key) {
  return dimensions != 0 && key.size() >= point_code_size(dimensions) && key.front() == point_tag(dimensions);
}

base::Status check_finite(std::span<const double> point) {
  for (size_t d = 0; d < point.size(); d++)
    if (!std::isfinite(point[d]))
      return base::fail(base::Code::invalid, "coordinate " + std::to_string(d + 1) + " is " +
                                                 (std::isnan(point[d]) ? "NaN" : "infinite") + "; use a finite number");
  return base::ok();
}

std::string coordinates_text(size_t count) {
  return std::to_string(count) + (count == 1 ? " coordinate" : " coordinates");
}

}  // namespace

base::Result<double> parse_coordinate(std::string_view text) {
  auto number = text;
  while (number.starts_with(' ')) number.remove_prefix(1);
  while (number.ends_with(' ')) number.remove_suffix(1);
  if (number.starts_with('+') && !number.starts_with("+-")) number.remove_prefix(1);
  std::string ascii;
  if (constexpr std::string_view kMinusSign = "\u2212"; number.starts_with(kMinusSign))
    number = ascii.append("-").append(number.substr(kMinusSign.size()));
  double x = 0;
  const auto [end, error] = std::from_chars(number.begin(), number.end(), x);
  const auto refuse = [&](const char* why) {
    return base::fail(base::Code::invalid, "coordinate " + base::excerpt(text) + " " + why);
  };
  if (error == std::errc::result_out_of_range) return refuse("is outside the range of a double");
  if (error != std::errc{} || end != number.end()) return refuse("is not a decimal number, such as -13.4");
  if (std::isnan(x)) return refuse("is not allowed; use a finite number, not NaN");
  return x;
}

base::Result<Point> parse_point(std::string_view text) {
  Point point;
  for (size_t comma = 0; comma != std::string_view::npos; text.remove_prefix(comma + 1)) {
    if (point.size() == kDimensionsMax)
      return base::fail(base::Code::invalid, "a point has at most " + coordinates_text(kDimensionsMax));
    comma = text.find(',');
    TRY_ASSIGN(point.emplace_back(), parse_coordinate(text.substr(0, comma)));
  }
  TRY(check_finite(point));
  return point;
}

std::string format_point(std::span<const double> point) {
  std::string text;
  std::array<char, 32> digits{};
  for (const double x : point) {
    if (!text.empty()) text += ',';
    const bool ordinary = x == 0 || (std::abs(x) >= 1e-6 && std::abs(x) < 1e15);
    const auto notation = ordinary ? std::chars_format::fixed : std::chars_format::scientific;
    text.append(digits.data(), std::to_chars(digits.begin(), digits.end(), x, notation).ptr);
  }
  std::erase(text, '+');  // in a URL query it would mean a space
  return text;
}

std::string point_code(std::span<const double> point) {
  std::string code(1, point_tag(point.size()));
  std::array<uint64_t, kDimensionsMax> words{};
  for (size_t d = 0; d < point.size(); d++) {
    auto bits = sortable_bits(point[d]);
    for (size_t at = d; bits != 0; at += point.size(), bits <<= 1) words[at / 64] |= (bits & kSignBit) >> (at % 64);
  }
  for (size_t w = 0; w < point.size(); w++) base::put_u64_be(code, words[w]);
  return code;
}

Point decode_point(size_t dimensions, std::string_view code) {
  const auto all = deinterleave(dimensions, code);
  return {all.data(), all.data() + dimensions};
}

base::Result<std::string> join_point_key(size_t dimensions, std::span<const double> point, std::string_view name) {
  if (dimensions == 0) {
    if (point.empty()) return std::string(name);
    return base::fail(base::Code::invalid, "the table is not spatial, so its records have no point");
  }
  if (point.size() != dimensions)
    return base::fail(base::Code::invalid, "the table needs a point with " + coordinates_text(dimensions) +
                                               (point.empty() ? "" : ", not " + std::to_string(point.size())));
  TRY(check_finite(point));
  if (name.empty()) return base::fail(base::Code::invalid, "the key is empty");
  if (const auto most = kKeyMax - point_code_size(dimensions); name.size() > most)
    return base::fail(base::Code::too_large, "the key has " + std::to_string(name.size()) + " bytes (limit " +
                                                 std::to_string(most) + " with " + coordinates_text(dimensions) + ")");
  return point_code(point).append(name);
}

base::Result<std::string> parse_point_code(size_t dimensions, std::string_view text) {
  TRY_ASSIGN(const auto point, parse_point(text));
  TRY(join_point_key(dimensions, point, "any name"));
  return point_code(point);
}

PointKey split_point_key(size_t dimensions, std::string_view key) {
  if (!has_point_code(dimensions, key)) return {{}, key};
  return {decode_point(dimensions, key), key.substr(point_code_size(dimensions))};
}

std::string describe_point_key(std::string_view key) {
  for (size_t dimensions = 1; dimensions <= kDimensionsMax; dimensions++)
    if (const auto [point, name] = split_point_key(dimensions, key); !point.empty())
      return "(" + format_point(point) + (name.empty() ? ")" : ") ") + base::escape(name);
  return base::escape(key);
}

base::Status check_point_key(size_t dimensions, std::string_view key) {
  if (dimensions == 0) return base::ok();
  if (!has_point_code(dimensions, key) || key.size() == point_code_size(dimensions))
    return base::fail(base::Code::invalid,
                      "the table is spatial: a key is an encoded point with " + coordinates_text(dimensions) +
                          ", followed by a name; use partc --point, or see share/doc/cantle/interface.md");
  const auto point = deinterleave(dimensions, key);
  for (const double x : point)
    if (x == 0 && std::signbit(x)) return base::fail(base::Code::invalid, "a coordinate is -0; encode it as 0");
  return check_finite(point);
}

}  // namespace cantle::model
