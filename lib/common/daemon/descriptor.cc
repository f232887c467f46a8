#include "lib/common/daemon/descriptor.h"

#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <utility>

namespace cantle::daemon {
namespace {

// After a failed call: true if it should be made again.
bool wait_to_retry(int fd, short events) {
  if (errno != EAGAIN) return errno == EINTR;
  pollfd ready{fd, events, 0};
  return ::poll(&ready, 1, -1) >= 0 || errno == EINTR;
}

struct BlockedAction {
  std::function<void()> run{};
  int fd = -1;  // the last one used
  bool may_block = false;
};
thread_local BlockedAction g_blocked_action;

}  // namespace

void while_blocked(std::function<void()> action) { g_blocked_action = {std::move(action)}; }

bool act_until_ready(int fd, short events) {
  constexpr int kIntervalMs = 100;
  auto& action = g_blocked_action;
  if (!action.run) return false;
  if (struct stat file{}; std::exchange(action.fd, fd) != fd)
    action.may_block =
        ::fstat(fd, &file) == 0 && (S_ISFIFO(file.st_mode) || S_ISSOCK(file.st_mode) || ::isatty(fd) == 1);
  if (!action.may_block) return false;
  pollfd ready{fd, events, 0};
  for (int wait_ms = 0; ::poll(&ready, 1, wait_ms) == 0; wait_ms = kIntervalMs) action.run();
  return true;
}

int write_fully(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    // A pipe that is ready takes PIPE_BUF bytes without blocking.
    const size_t most = act_until_ready(fd, POLLOUT) ? size_t{PIPE_BUF} : bytes.size();
    const ssize_t n = ::write(fd, bytes.data(), std::min(most, bytes.size()));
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
