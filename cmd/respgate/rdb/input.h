// Input: reads bytes and numbers from memory or from a stream, and tracks their offset and checksum.
//
// The first error is sticky: later reads return zeros and empty strings, so only loops need to check ok(). Memory grows
// with the bytes received, never with an announced length.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "lib/common/base/result.h"

namespace cantle::respgate::rdb {

class Input {
 public:
  using Source = std::function<base::Result<std::string>()>;  // returns an empty string at the end

  explicit Input(std::string_view all) : window_(all) {}
  explicit Input(Source source) : source_(std::move(source)) {}
  Input(const Input&) = delete;
  Input& operator=(const Input&) = delete;

  // These views are valid until the next read.
  std::string_view bytes(uint64_t count);
  std::string_view some(uint64_t count_max);  // at least one byte

  uint8_t byte() { return static_cast<uint8_t>(big(1)); }
  uint8_t peek();
  uint64_t big(size_t width);
  uint64_t little(size_t width);
  int64_t signed_little(size_t width);
  uint64_t length();  // as written by put_length()
  bool at_end() { return !fill(1); }

  uint64_t offset() const { return dropped_ + position_; }
  uint64_t checksum() const;  // of the bytes read

  bool ok() const { return status_.has_value(); }
  const base::Status& status() const { return status_; }
  void check(base::Status result);
  void fail(std::string problem) { check(base::fail(base::Code::corrupt, std::move(problem))); }
  void require(bool condition, const char* problem) {
    if (!condition && ok()) fail(problem);
  }

 private:
  bool fill(uint64_t count);
  bool need(uint64_t count);

  Source source_;
  std::string buffer_;
  std::string_view window_;
  size_t position_ = 0;
  uint64_t dropped_ = 0, dropped_checksum_ = 0;
  base::Status status_;
};

}  // namespace cantle::respgate::rdb
