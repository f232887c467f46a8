#include "lib/common/model/space/box.h"

#include <algorithm>
#include <limits>

#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"

namespace cantle::model {
namespace {

constexpr uint64_t code_bit(size_t at) { return uint64_t{1} << (63 - (at % 64)); }

// The first key after all keys that start with `code`.
std::string past_code(std::string code) {
  while (!code.empty() && code.back() == '\xff') code.pop_back();
  if (!code.empty()) code.back() = static_cast<char>(static_cast<uint8_t>(code.back()) + 1);
  return code;
}

base::Result<double> parse_bound(std::string_view text, double if_omitted) {
  return text.empty() ? if_omitted : parse_coordinate(text);
}

}  // namespace

base::Result<Box> Box::parse(size_t dimensions, std::string_view text) {
  constexpr double kInfinity = std::numeric_limits<double>::infinity();
  if (dimensions == 0) return base::fail(base::Code::invalid, "a box needs a spatial table");
  if (const auto ranges = static_cast<size_t>(std::count(text.begin(), text.end(), ',')) + 1; ranges != dimensions)
    return base::fail(base::Code::invalid, "the box needs one LOW:HIGH range per dimension: " +
                                               std::to_string(dimensions) + ", not " + std::to_string(ranges));
  Point low(dimensions), high(dimensions);
  for (size_t d = 0; d < dimensions; d++) {
    const auto range = text.substr(0, text.find(','));
    text.remove_prefix(std::min(text.size(), range.size() + 1));
    const auto refuse = [&](const char* why) {
      return base::fail(base::Code::invalid, "box range " + base::excerpt(range) + " " + why);
    };
    const auto colon = range.find(':');
    if (colon == std::string_view::npos) return refuse("is not LOW:HIGH");
    TRY_ASSIGN(low[d], parse_bound(range.substr(0, colon), -kInfinity));
    TRY_ASSIGN(high[d], parse_bound(range.substr(colon + 1), kInfinity));
    if (low[d] > high[d]) return refuse("is inverted; put the lower bound first");
  }
  return Box(low, high);
}

Box::Box(const Point& low, const Point& high)
    : dimensions_(low.size()),
      low_code_(point_code(low)),
      high_code_(point_code(high)),
      low_(words_of(low_code_)),
      high_(words_of(high_code_)) {
  for (size_t d = 0; d < dimensions_; d++)
    for (size_t at = d; at < 64 * dimensions_; at += dimensions_) masks_[d][at / 64] |= code_bit(at);
}

bool Box::contains(std::string_view key) const {
  return key.size() >= low_code_.size() && key.front() == low_code_.front() && holds(words_of(key));
}

bool Box::skip_gap(Interval& keys, bool reverse) const {
  auto bound = reverse ? end_below(keys.end) : first_from(keys.begin);
  if (!bound) return false;
  (reverse ? keys.end : keys.begin) = std::move(*bound);
  return !keys.empty();
}

std::optional<std::string> Box::first_from(const std::string& begin) const {
  if (begin <= low_code_) return low_code_;
  if (contains(begin)) return begin;
  if (begin > high_code_) return std::nullopt;
  const auto next = at_or_after(words_of(begin), low_, high_);
  return next ? std::optional(code_of(*next)) : std::nullopt;
}

std::optional<std::string> Box::end_below(const std::string& end) const {
  if (end.size() > low_code_.size() && contains(end)) return end;
  if (end.empty() || end > high_code_) return past_code(high_code_);
  if (end <= low_code_) return std::nullopt;
  auto z = words_of(end);
  for (size_t w = dimensions_; w-- > 0;)
    if (z[w]-- != 0) break;
  // Inverting all bits reverses the order, which turns the search for a predecessor into one for a successor.
  const auto inverted = [](Words words) {
    for (auto& word : words) word = ~word;
    return words;
  };
  const auto last = at_or_after(inverted(z), inverted(high_), inverted(low_));
  return last ? std::optional(past_code(code_of(inverted(*last)))) : std::nullopt;
}

// Halves the box bit by bit, follows the half that `z` is in, and remembers the start of the last upper half passed.
std::optional<Box::Words> Box::at_or_after(const Words& z, Words low, Words high) const {
  std::optional<Words> upper_half;
  for (size_t at = 0; at < 64 * dimensions_; at++) {
    const size_t w = at / 64;
    const uint64_t bit = code_bit(at);
    const bool up = (z[w] & bit) != 0;
    if (((low[w] ^ high[w]) & bit) == 0) {
      if (((z[w] ^ low[w]) & bit) == 0) continue;
      return up ? upper_half : low;
    }
    auto& upper_start = up ? low : upper_half.emplace(low);
    for (size_t i = w; i < dimensions_; i++) {
      const uint64_t lower_bits = masks_[at % dimensions_][i] & (i == w ? bit - 1 : UINT64_MAX);
      upper_start[i] &= ~lower_bits;
      if (!up) high[i] |= lower_bits;
    }
    upper_start[w] |= bit;
    if (!up) high[w] &= ~bit;
  }
  return z;
}

bool Box::holds(const Words& z) const {
  const auto less = [this](const Words& a, const Words& b, const Words& mask) {
    for (size_t w = 0; w < dimensions_; w++)
      if (((a[w] ^ b[w]) & mask[w]) != 0) return (a[w] & mask[w]) < (b[w] & mask[w]);
    return false;
  };
  for (size_t d = 0; d < dimensions_; d++)
    if (less(z, low_, masks_[d]) || less(high_, z, masks_[d])) return false;
  return true;
}

// A partition boundary or a cursor can be shorter than a code. It is padded with zeros.
Box::Words Box::words_of(std::string_view key) const {
  std::array<char, point_code_size(kDimensionsMax)> code{};
  key.copy(code.data(), point_code_size(dimensions_));
  Words z{};
  for (size_t w = 0; w < dimensions_; w++) z[w] = base::get_u64_be(&code[1 + (8 * w)]);
  return z;
}

std::string Box::code_of(const Words& z) const {
  std::string code(1, low_code_.front());
  for (size_t w = 0; w < dimensions_; w++) base::put_u64_be(code, z[w]);
  return code;
}

std::string format_box(std::span<const double> low, std::span<const double> high) {
  std::string text;
  for (size_t d = 0; d < std::min(low.size(), high.size()); d++)
    text += (d == 0 ? "" : ",") + format_point(low.subspan(d, 1)) + ":" + format_point(high.subspan(d, 1));
  return text;
}

}  // namespace cantle::model
