// Stream: bytes to stdout or a file, through a buffer; a closed pipe is an error unless it is stdout.
//
// A file keeps its old content until the first flush(), which replaces it atomically. A terminal receives no control
// characters other than newline and tab.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "cmd/partc/incomplete_output.h"
#include "lib/common/base/result.h"
#include "lib/common/base/time.h"
#include "lib/common/daemon/output_file.h"
#include "lib/common/daemon/progress.h"

namespace cantle::partc {

class Stream {
 public:
  static base::Result<Stream> open(const std::string& path);  // "-": stdout
  Stream(Stream&& other) noexcept;
  ~Stream();
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  base::Status write(std::string_view bytes);
  base::Status flush();
  // Makes the output end with kIncompleteLine if the stream is destroyed, or a signal ends partc, before flush().
  void mark_if_incomplete() { incomplete_ = std::make_unique<IncompleteOutput>(fd_); }
  // Updates gone() without writing.
  void check_reader();
  // Nobody reads any more (a closed pipe): writing on is pointless, and fine.
  bool gone() const { return gone_; }
  bool terminal() const { return terminal_; }
  uint64_t bytes() const { return bytes_; }

 private:
  explicit Stream(std::unique_ptr<daemon::OutputFile> file);
  base::Status drain();

  std::unique_ptr<daemon::OutputFile> file_;  // null for stdout
  int fd_;
  bool terminal_;
  std::string buffer_;
  bool gone_ = false;
  uint64_t bytes_ = 0;
  std::unique_ptr<IncompleteOutput> incomplete_;  // destroyed before file_
};

using daemon::Progress;

}  // namespace cantle::partc
