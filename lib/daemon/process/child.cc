#include "lib/daemon/process/child.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/printable.h"
#include "lib/io/init_process.h"

namespace cantle::daemon {
namespace {

bool redirect_streams(const std::array<int, 3>& streams) {
  return ::dup2(streams[0], 0) == 0 && ::dup2(streams[1], 1) == 1 && ::dup2(streams[2], 2) == 2;
}

}  // namespace

base::Result<pid_t> spawn_process(std::vector<std::string> command, const ChildOptions& options) {
  CHECK(!command.empty());
  std::vector<char*> words, variables;
  for (auto& word : command) words.push_back(word.data());
  for (char** variable = environ; *variable != nullptr; ++variable)
    if (!options.withholds || !options.withholds(*variable)) variables.push_back(*variable);
  words.push_back(nullptr);
  variables.push_back(nullptr);
  const pid_t parent = ::getpid(), child = ::fork();
  if (child > 0) return child;
  if (child < 0) {
    const int error = errno;
    return base::fail(base::errno_error("cannot start " + base::excerpt(command[0]), error));
  }
  if (options.restore_sigpipe) std::signal(SIGPIPE, SIG_DFL);
  // The parent may have ended before the death signal was requested.
  if (::prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && ::getppid() == parent &&
      (!options.streams || redirect_streams(*options.streams)))
    ::execvpe(words[0], words.data(), variables.data());
  ::_exit(options.on_exec_error ? options.on_exec_error(errno) : kExitNotExecuted);
}

int shell_exit_status(int wait_status) {
  return WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : 128 + WTERMSIG(wait_status);
}

Child::~Child() {
  if (pid_ > 0) ::kill(pid_, SIGKILL);
  while (pid_ > 0 && ::waitpid(pid_, nullptr, 0) < 0 && errno == EINTR) continue;
  if (--instances_ == 0) io::reap_orphans();  // any earlier, it could take another Child's exit status
}

base::Status Child::start(std::vector<std::string> command, const ChildOptions& options) {
  CHECK(pid_ == 0);
  name_ = command.at(0);
  std::signal(SIGCHLD, SIG_DFL);  // if it is ignored, the exit status is lost
  TRY_ASSIGN(pid_, spawn_process(std::move(command), options));
  return base::ok();
}

base::Result<std::optional<int>> Child::poll() {
  CHECK(pid_ > 0);
  int status = 0;
  const pid_t ended = ::waitpid(pid_, &status, WNOHANG);
  const int error = errno;
  if (ended == 0) return std::nullopt;
  pid_ = 0;
  if (ended < 0) return base::fail(base::errno_error("cannot wait for " + name_, error));
  return shell_exit_status(status);
}

}  // namespace cantle::daemon
