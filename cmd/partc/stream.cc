#include "cmd/partc/stream.h"

#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <utility>

#include "lib/common/base/printable.h"
#include "lib/common/daemon/descriptor.h"

namespace cantle::partc {

constexpr size_t kBuffer = size_t{256} << 10;

static bool is_stdout(int fd) {
  struct stat file {};
  struct stat out {};
  return ::fstat(fd, &file) == 0 && ::fstat(STDOUT_FILENO, &out) == 0 && file.st_dev == out.st_dev &&
         file.st_ino == out.st_ino;
}

base::Result<Stream> Stream::open(const std::string& path) {
  if (path == "-" || path.empty()) return Stream(nullptr);
  TRY_ASSIGN(auto file, daemon::OutputFile::open(path));
  return Stream(std::move(file));
}

Stream::Stream(std::unique_ptr<daemon::OutputFile> file)
    : file_(std::move(file)), fd_(file_ ? file_->fd() : STDOUT_FILENO), terminal_(::isatty(fd_) == 1) {}

Stream::Stream(Stream&& other) noexcept
    : file_(std::move(other.file_)),
      fd_(std::exchange(other.fd_, -1)),
      terminal_(other.terminal_),
      buffer_(std::move(other.buffer_)),
      gone_(other.gone_),
      bytes_(other.bytes_),
      incomplete_(std::move(other.incomplete_)) {}

Stream::~Stream() {
  if (fd_ >= 0) static_cast<void>(drain());
}

base::Status Stream::write(std::string_view bytes) {
  bytes_ += bytes.size();
  if (terminal_)
    buffer_ += base::printable(bytes, "\n\t");
  else
    buffer_ += bytes;
  return buffer_.size() < kBuffer ? base::ok() : drain();
}

base::Status Stream::flush() {
  TRY(drain());
  if (incomplete_) incomplete_->complete();
  if (file_) return file_->commit();
  // NFS and FUSE file systems can report a failed write only in close(2).
  const int duplicate = ::dup(fd_);
  if (duplicate >= 0 && ::close(duplicate) == 0) return base::ok();
  return base::fail(base::errno_error("cannot write the output", errno));
}

void Stream::check_reader() {
  pollfd out{fd_, 0, 0};
  if (::poll(&out, 1, 0) == 1 && (out.revents & POLLERR) != 0 && is_stdout(fd_)) gone_ = true;
}

base::Status Stream::drain() {
  const int error = gone_ ? 0 : daemon::write_fully(fd_, buffer_);
  // The shell reports no status for the reader of any other pipe, so its failure would go unnoticed.
  if (error != 0 && (error != EPIPE || !is_stdout(fd_)))
    return base::fail(base::errno_error("cannot write the output", error));
  gone_ = gone_ || error == EPIPE;
  buffer_.clear();
  return base::ok();
}

}  // namespace cantle::partc
