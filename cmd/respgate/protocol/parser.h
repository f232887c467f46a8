// Parser: reads RESP requests, which are arrays of bulk strings or inline commands, from a byte stream.
//
// The result does not depend on how the stream is divided. Memory grows with the bytes received, never with an
// announced length. Arrays cannot be nested.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::respgate {

using Args = std::vector<std::string>;  // the command name, then its arguments

constexpr size_t kRequestBytesMax = size_t{16} << 20;  // as counted by size_of()
constexpr size_t kLineBytesMax = size_t{64} << 10;     // an inline command or a length line

// The memory that a request occupies.
size_t size_of(const Args& args);

class Parser {
 public:
  void feed(std::string_view bytes);
  // The next complete request, which is never empty. After an error the stream cannot be read any further.
  base::Result<std::optional<Args>> next();
  size_t buffered() const { return input_.size() - position_ + args_bytes_; }

 private:
  // These return false if they need more input.
  base::Result<bool> read_header();
  base::Result<bool> read_argument();
  base::Result<std::optional<std::string_view>> read_line(const char* what);
  void compact();

  std::string input_;
  size_t position_ = 0;
  size_t searched_ = 0;  // bytes after position_ that hold no line end
  Args args_;
  size_t args_bytes_ = 0;
  size_t args_left_ = 0;
  std::optional<size_t> length_;  // of the next argument, once its length line is read
};

}  // namespace cantle::respgate
