// The encoding of opaque values that applications pass back, such as cursors: a tag byte, LEB128 numbers and strings
// that start with their length, and a checksum, which detects truncation.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lib/common/base/bytes.h"

namespace cantle::client {

inline uint32_t token_checksum(std::string_view bytes) { return static_cast<uint32_t>(base::hash128(bytes).low); }

class TokenWriter {
 public:
  explicit TokenWriter(char tag) : out_(1, tag) {}

  TokenWriter& number(uint64_t value) {
    for (; value >= 0x80; value >>= 7) out_ += static_cast<char>(value | 0x80);
    out_ += static_cast<char>(value);
    return *this;
  }
  TokenWriter& text(std::string_view bytes) {
    number(bytes.size()).out_ += bytes;
    return *this;
  }
  std::string finish() {
    base::put_u32_be(out_, token_checksum(out_));
    return out_;
  }

 private:
  std::string out_;
};

// Read all fields, then test valid().
class TokenReader {
 public:
  TokenReader(char tag, std::string_view bytes) {
    if (bytes.size() <= sizeof(uint32_t) || bytes.front() != tag) return;
    const auto body = bytes.substr(0, bytes.size() - sizeof(uint32_t));
    valid_ = base::get_u32_be(bytes.data() + body.size()) == token_checksum(body);
    rest_ = body.substr(1);
  }

  uint64_t number() {
    uint64_t value = 0;
    for (int shift = 0; shift < 64 && more(); shift += 7) {
      const auto byte = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      value |= uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) return value;
    }
    valid_ = false;
    return 0;
  }
  std::string text() {
    const auto size = number();
    std::string bytes(rest_.substr(0, size));
    rest_.remove_prefix(bytes.size());
    valid_ = valid_ && bytes.size() == size;
    return bytes;
  }
  bool more() const { return valid_ && !rest_.empty(); }
  bool valid() const { return valid_; }

 private:
  std::string_view rest_;
  bool valid_ = false;
};

}  // namespace cantle::client
