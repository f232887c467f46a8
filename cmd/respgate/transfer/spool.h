// Spool: bytes that can be read several times, in an existing file or in an unnamed temporary one.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "cmd/respgate/rdb/input.h"

namespace cantle::respgate::transfer {

class Spool {
 public:
  // A regular file stays open, so Redis can replace it meanwhile. A pipe, or "-" for stdin, is copied.
  static base::Result<std::unique_ptr<Spool>> open(const std::string& path);
  Spool() = default;
  ~Spool() { clear(); }
  Spool(const Spool&) = delete;
  Spool& operator=(const Spool&) = delete;

  base::Status append(std::string_view bytes);  // creates the temporary file
  void clear();
  uint64_t size() const { return size_; }
  // Starts reading from the beginning, and invalidates the previous source.
  rdb::Input::Source read();
  uint64_t percent_read() const { return size_ == 0 ? 100 : position_ * 100 / size_; }

 private:
  int fd_ = -1;
  uint64_t size_ = 0, position_ = 0;
};

}  // namespace cantle::respgate::transfer
