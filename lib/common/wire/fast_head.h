// Inline paths for the most frequent MessagePack forms. Starting msgpack-c's parser costs more than decoding one of
// them. All other forms go to parse_head(), which is also the reference in the tests. Internal to lib/common/wire.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "lib/common/base/compare.h"
#include "lib/common/wire/msgpack.h"

namespace cantle::wire {

// Returns the same as parse_head().
[[gnu::always_inline]] inline Head fast_head(const char* p, size_t left) {
  if (left == 0) return {};
  const auto tag = static_cast<uint8_t>(*p);
  if (tag < 0x80) return {Kind::uint, 1, tag};
  if (tag < 0xa0) return {tag < 0x90 ? Kind::map : Kind::array, 1, tag & 15U};
  if (tag < 0xc0) return {Kind::str, 1, tag & 31U};
  if (tag < 0xcc) {
    if (tag == 0xc4 && left >= 2) return {Kind::bin, 2, static_cast<uint8_t>(p[1])};
    if (tag == 0xc2 || tag == 0xc3) return {Kind::boolean, 1, tag & 1U};
    if (tag == 0xc0) return {Kind::nil, 1, 0};
    if (tag == 0xc5 && left >= 3) return {Kind::bin, 3, base::load_be<uint16_t>(p + 1)};
  } else {
    if (tag == 0xcd && left >= 3) return {Kind::uint, 3, base::load_be<uint16_t>(p + 1)};
    if (tag == 0xcf && left >= 9) return {Kind::uint, 9, base::load_be<uint64_t>(p + 1)};
    if (tag == 0xce && left >= 5) return {Kind::uint, 5, base::load_be<uint32_t>(p + 1)};
    if (tag == 0xcc && left >= 2) return {Kind::uint, 2, static_cast<uint8_t>(p[1])};
  }
  return parse_head(p, left);
}

// The same as in.text(), without a call for a fixstr.
[[gnu::always_inline]] inline bool read_field_name(Reader& in, std::string_view* name) {
  const auto rest = in.rest();
  const size_t size = rest.empty() ? 0 : static_cast<uint8_t>(rest[0]) ^ 0xa0U;
  if (size > 31 || size >= rest.size()) return in.text(name);
  *name = {rest.data() + 1, size};
  in = Reader({rest.data() + 1 + size, rest.size() - 1 - size});
  return true;
}

// The encoded size of a scalar, by its first byte. 0: that byte is not enough, or the form is rare.
constexpr auto kScalarSizes = [] {
  std::array<uint8_t, 256> sizes{};
  for (size_t tag = 0; tag < sizes.size(); ++tag) {
    if (tag < 0x80 || tag >= 0xe0 || tag == 0xc0 || tag == 0xc2 || tag == 0xc3) sizes[tag] = 1;  // fixint, nil, bool
    if (tag >= 0xa0 && tag < 0xc0) sizes[tag] = static_cast<uint8_t>(1 + (tag & 31));            // fixstr
    if (tag >= 0xca && tag <= 0xd3) sizes[tag] = static_cast<uint8_t>(1 + (1U << (tag & 3)));    // float, uint, int
  }
  return sizes;
}();

// Advances `at` past at most `limit` complete scalars and returns their number. It may stop before any value.
inline uint64_t skip_scalars(const char*& at, const char* end, uint64_t limit) {
  uint64_t skipped = 0;
  for (; skipped < limit && at != end; ++skipped) {
    const auto tag = static_cast<uint8_t>(*at);
    ptrdiff_t size = kScalarSizes[tag];
    if (size == 0) {
      if (tag != 0xc4 || end - at < 2) break;
      size = 2 + static_cast<uint8_t>(at[1]);
    }
    if (size > end - at) break;
    at += size;
  }
  return skipped;
}

}  // namespace cantle::wire
