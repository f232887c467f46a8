#include "cmd/respgate/rdb/input.h"

#include <algorithm>
#include <bit>

#include "cmd/respgate/rdb/format.h"

namespace cantle::respgate::rdb {

bool Input::fill(uint64_t count) {
  while (ok() && window_.size() - position_ < count) {
    if (!source_) return false;
    const auto more = source_();
    if (!more) check(base::fail(more.error()));
    if (!more || more->empty()) return false;
    dropped_checksum_ = checksum();
    dropped_ += position_;
    window_ = buffer_.erase(0, std::exchange(position_, 0)).append(*more);
  }
  return ok();
}

bool Input::need(uint64_t count) {
  require(fill(count), "the data is truncated");
  return ok();
}

std::string_view Input::bytes(uint64_t count) {
  return need(count) ? window_.substr(std::exchange(position_, position_ + count), count) : "";
}

std::string_view Input::some(uint64_t count_max) {
  return need(1) ? bytes(std::min<uint64_t>(count_max, window_.size() - position_)) : "";
}

uint8_t Input::peek() { return need(1) ? static_cast<uint8_t>(window_[position_]) : uint8_t{0}; }

uint64_t Input::big(size_t width) {
  uint64_t number = 0;
  for (const char c : bytes(width)) number = number << 8 | static_cast<uint8_t>(c);
  return number;
}

uint64_t Input::little(size_t width) { return std::byteswap(big(width)) >> (64 - 8 * width); }

int64_t Input::signed_little(size_t width) {
  return static_cast<int64_t>(std::byteswap(big(width))) >> (64 - 8 * width);
}

uint64_t Input::length() {
  const uint64_t first = byte();
  if (first < 0x40) return first;
  if (first < 0x80) return (first & 0x3f) << 8 | byte();
  require(first <= 0x81, "invalid length encoding");
  return big(first == 0x80 ? 4 : 8);
}

uint64_t Input::checksum() const { return crc64(window_.substr(0, position_), dropped_checksum_); }

void Input::check(base::Status result) {
  if (ok() && !result) status_ = std::move(result);
}

}  // namespace cantle::respgate::rdb
