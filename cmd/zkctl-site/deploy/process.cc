#include "cmd/zkctl-site/deploy/process.h"

#include <absl/cleanup/cleanup.h>
#include <absl/strings/str_join.h>
#include <absl/strings/str_split.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "lib/common/base/printable.h"
#include "lib/common/daemon/descriptor.h"
#include "lib/control/task/child.h"

namespace cantle::deploy {
namespace {

using Streams = std::array<int, 3>;  // files in memory, so that secrets never reach a disk

constexpr size_t kOutputBytesMax = size_t{1} << 30, kMessageBytesMax = 2000;

size_t file_size(int fd) {
  struct stat status {};
  return ::fstat(fd, &status) == 0 ? status.st_size : 0;
}

std::string read_tail(int fd, size_t bytes_max) {
  const size_t size = file_size(fd);
  std::string text(std::min(size, bytes_max), '\0');
  text.resize(std::max<ssize_t>(0, ::pread(fd, text.data(), text.size(), size - text.size())));
  return text;
}

// Returns the exit status.
base::Result<int> run_child(Words command, const Streams& streams, base::Duration limit) {
  const auto failure = "cannot run " + command[0] + "; check that it is installed";
  daemon::ChildOptions options{.streams = streams};
  options.withholds = [](std::string_view variable) { return variable.starts_with("CANTLE_"); };
  options.on_exec_error = [&](int) {
    daemon::write_fully(streams[2], failure);
    return daemon::kExitNotExecuted;
  };
  daemon::Child child;
  TRY(child.start(std::move(command), options));
  base::SystemClock clock;
  for (const auto deadline = clock.now() + limit;; ::usleep(10'000)) {
    TRY_ASSIGN(const auto status, child.poll());
    if (status) return *status;
    if (file_size(streams[1]) + file_size(streams[2]) > kOutputBytesMax)
      return base::fail(base::Code::too_large, "the command wrote more than 1 GiB");
    if (clock.now() >= deadline)
      return base::fail(base::Code::cancelled, "the command did not finish within --timeout");
  }
}

}  // namespace

base::Result<Exit> run_process(Words command, std::string_view input, base::Duration limit) {
  Streams streams{-1, -1, -1};
  const absl::Cleanup close_streams = [&] { std::ranges::for_each(streams, ::close); };
  for (int& fd : streams) {
    fd = ::memfd_create("zkctl", MFD_CLOEXEC);
    if (fd < 0) return base::fail(base::errno_error("cannot start " + command[0], errno));
  }
  if (const int error = daemon::write_fully(streams[0], input); error != 0)
    return base::fail(base::errno_error("cannot buffer the input of " + command[0], error));
  ::lseek(streams[0], 0, SEEK_SET);
  TRY_ASSIGN(const int status, run_child(std::move(command), streams, limit));
  const Words lines =
      absl::StrSplit(read_tail(streams[2], kMessageBytesMax), absl::ByAnyChar("\r\n"), absl::SkipEmpty());
  return Exit{status, read_tail(streams[1], kOutputBytesMax),
              lines.empty() ? "exit status " + std::to_string(status) : base::printable(absl::StrJoin(lines, "; "))};
}

}  // namespace cantle::deploy
