#include "lib/common/daemon/descriptor.h"

#include <poll.h>
#include <unistd.h>

#include <cerrno>

namespace cantle::daemon {
namespace {

// After a failed call: true if it should be made again.
bool wait_to_retry(int fd, short events) {
  if (errno != EAGAIN) return errno == EINTR;
  pollfd ready{fd, events, 0};
  return ::poll(&ready, 1, -1) >= 0 || errno == EINTR;
}

}  // namespace

int write_fully(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t n = ::write(fd, bytes.data(), bytes.size());
    if (n < 0 && !wait_to_retry(fd, POLLOUT)) return errno;
    if (n > 0) bytes.remove_prefix(static_cast<size_t>(n));
  }
  return 0;
}

ssize_t read_waiting(int fd, char* buffer, size_t size) {
  while (true) {
    const ssize_t n = ::read(fd, buffer, size);
    if (n >= 0 || !wait_to_retry(fd, POLLIN)) return n;
  }
}

base::Result<std::string> read_fully(int fd, const std::string& name, size_t limit) {
  std::string all, buffer(size_t{64} << 10, '\0');
  for (ssize_t n = 0; (n = read_waiting(fd, buffer.data(), buffer.size())) != 0;) {
    if (n < 0) return base::fail(base::errno_error("cannot read " + name, errno));
    if (all.append(buffer, 0, n).size() > limit)
      return base::fail(base::Code::too_large, name + " exceeds the limit of " + std::to_string(limit) + " bytes");
  }
  return all;
}

}  // namespace cantle::daemon
