// LongString: a large string, in chunks ordered by position.
#pragma once

#include <string>
#include <string_view>

#include "cmd/respgate/data/collection.h"

namespace cantle::respgate {

class LongString : public Collection {
 public:
  static constexpr size_t kChunkBytes = size_t{16} << 10;
  static constexpr uint64_t kBytesMax = uint64_t{1} << 30;

  LongString() : LongString(std::string_view()) {}
  explicit LongString(std::string_view text);

  uint64_t size() const;
  // Ranges are clipped to the size.
  std::string read(uint64_t offset, uint64_t length) const;
  // Visits consecutive pieces of the range.
  bool visit(uint64_t offset, uint64_t length, Visitor<std::string_view> fn) const;
  // Extends the string as needed, up to kBytesMax. A gap reads as zero bytes and takes almost no space.
  void write(uint64_t offset, std::string_view bytes);
  bool valid() const;  // checks a decoded head
};

}  // namespace cantle::respgate
