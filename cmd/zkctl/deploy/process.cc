#include "cmd/zkctl/deploy/process.h"

#include <absl/cleanup/cleanup.h>
#include <absl/strings/str_join.h>
#include <absl/strings/str_split.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>

#include "lib/base/printable.h"
#include "lib/daemon/descriptor.h"
#include "lib/io/init_process.h"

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

base::Result<pid_t> spawn_child(Words& command, const Streams& streams) {
  std::vector<char*> words, variables;
  for (auto& word : command) words.push_back(word.data());
  for (char** variable = environ; *variable != nullptr; ++variable)
    if (!std::string_view(*variable).starts_with("CANTLE_")) variables.push_back(*variable);
  words.push_back(nullptr);
  variables.push_back(nullptr);
  const auto failure = "cannot run " + command[0] + "; check that it is installed";
  std::signal(SIGCHLD, SIG_DFL);  // if it is ignored, the exit status is lost
  const pid_t parent = ::getpid(), child = ::fork();
  if (child < 0) return base::fail(base::errno_error("cannot start " + command[0], errno));
  if (child > 0) return child;
  if (::prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && ::getppid() == parent && ::dup2(streams[0], 0) == 0 &&
      ::dup2(streams[1], 1) == 1 && ::dup2(streams[2], 2) == 2)
    ::execvpe(words[0], words.data(), variables.data());
  daemon::write_fully(streams[2], failure);
  ::_exit(127);
}

base::Result<int> await_child(pid_t child, const Streams& streams, base::Duration limit) {
  base::SystemClock clock;
  for (const auto deadline = clock.now() + limit;; ::usleep(10'000)) {
    int status = 0;
    if (::waitpid(child, &status, WNOHANG) == child)
      return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    const bool flooded = file_size(streams[1]) + file_size(streams[2]) > kOutputBytesMax;
    if (!flooded && clock.now() < deadline) continue;
    ::kill(child, SIGKILL);
    ::waitpid(child, nullptr, 0);
    if (flooded) return base::fail(base::Code::too_large, "the command wrote more than 1 GiB");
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
  TRY_ASSIGN(const pid_t child, spawn_child(command, streams));
  TRY_ASSIGN(const int status, await_child(child, streams, limit));
  io::reap_orphans();
  const Words lines =
      absl::StrSplit(read_tail(streams[2], kMessageBytesMax), absl::ByAnyChar("\r\n"), absl::SkipEmpty());
  return Exit{status, read_tail(streams[1], kOutputBytesMax),
              lines.empty() ? "exit status " + std::to_string(status) : base::printable(absl::StrJoin(lines, "; "))};
}

}  // namespace cantle::deploy
