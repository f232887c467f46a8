// Comparisons of byte strings that are usually short, such as names and partition boundaries. They give the same
// results as std::string_view, but without a call to memcmp.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace cantle::base {

// Reads an unaligned big-endian integer of 2, 4 or 8 bytes.
template <class Int>
Int load_be(const void* bytes) {
  Int raw = 0;
  std::memcpy(&raw, bytes, sizeof raw);
  return std::endian::native == std::endian::big ? raw : std::byteswap(raw);
}

// Negative, zero or positive.
inline int compare_bytes(std::string_view a, std::string_view b) {
  const size_t common = a.size() < b.size() ? a.size() : b.size();
  size_t i = 0;
  while (i + 8 <= common && load_be<uint64_t>(a.data() + i) == load_be<uint64_t>(b.data() + i)) i += 8;
  for (; i < common; ++i)
    if (a[i] != b[i]) return static_cast<uint8_t>(a[i]) - static_cast<uint8_t>(b[i]);
  return static_cast<int>(a.size() > common) - static_cast<int>(b.size() > common);
}

inline bool equal_bytes(std::string_view a, std::string_view b) {
  const size_t size = a.size();
  if (size != b.size()) return false;
  if (size < 4) return size == 0 || (a[0] == b[0] && a[size / 2] == b[size / 2] && a[size - 1] == b[size - 1]);
  for (size_t i = 0; i + 4 < size; i += 4)
    if (load_be<uint32_t>(a.data() + i) != load_be<uint32_t>(b.data() + i)) return false;
  return load_be<uint32_t>(a.data() + size - 4) == load_be<uint32_t>(b.data() + size - 4);
}

struct BytesLess {
  using is_transparent = void;
  bool operator()(std::string_view a, std::string_view b) const { return compare_bytes(a, b) < 0; }
};

}  // namespace cantle::base
