// TextInput: the input layer for text that users supply in files or on stdin.
//
//   TRY_ASSIGN(auto input, TextInput::open(path));
//   while (true) {
//     TRY_ASSIGN(const auto text, input.read());
//     if (text.empty()) break;
//   }
//
// It decompresses gzip and zstd, converts UTF-16 and UTF-32 to UTF-8, drops a byte order mark, and turns CRLF or CR
// line endings into LF. Other bytes pass unchanged, so keys and values need not be valid UTF-8.
//
// Invariants
//   * The text does not depend on how the source splits its bytes.
//   * Memory use is bounded, whatever the size or compression ratio of the input. A zstd window may take 128 MiB.
//   * Lines from a slow source are returned as they arrive.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::daemon {

class TextInput {
 public:
  // Returns the next bytes, or an empty string at the end.
  using Source = std::function<base::Result<std::string>()>;
  // Called before each read of the descriptor. An error ends the input.
  using BeforeRead = std::function<base::Status(int fd)>;
  // Shared with the decoding steps.
  struct State {
    uint64_t bytes_read = 0;
    bool keep_line_endings = false, cr_ends_lines = false;
  };

  // `encoding` is an iconv name, "binary" to turn all decoding off, or empty to detect it.
  explicit TextInput(Source source, const std::string& encoding = "");
  // "-" is stdin. Errors: not_found, io_error.
  static base::Result<TextInput> open(const std::string& path, const std::string& encoding = "",
                                      BeforeRead before_read = {});

  // The next piece of text, or an empty string at the end. Errors do not include the file name.
  base::Result<std::string> read() { return text_(); }
  base::Result<std::string> read_all(size_t bytes_max);  // too_large as soon as the limit is passed

  // For a reader that splits lines itself, because a line ending can be data. Call it before the first read().
  void keep_line_endings() { state_->keep_line_endings = true; }
  bool cr_ends_lines() const { return state_->cr_ends_lines; }  // known after the first read()

  uint64_t size() const { return size_; }                     // of a regular file, otherwise 0
  uint64_t bytes_read() const { return state_->bytes_read; }  // before decoding

 private:
  std::shared_ptr<State> state_ = std::make_shared<State>();
  Source text_;
  uint64_t size_ = 0;
};

// The name of an input in messages: "stdin" for "-".
std::string input_name(const std::string& path);

// Reads a whole file, or stdin for "-". Errors name the file.
base::Result<std::string> read_text(const std::string& path, size_t bytes_max);

// Calls `each` for every non-blank line. Errors, including those from `each`, name the file and the line.
base::Status read_lines(const std::string& path, size_t line_bytes_max,
                        const std::function<base::Status(std::string_view)>& each);

}  // namespace cantle::daemon
