#include "lib/control/task/child.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <utility>

#include "lib/common/base/check.h"
#include "lib/common/base/printable.h"
#include "lib/common/io/init_process.h"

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
  if (options.signal_mask != nullptr) ::sigprocmask(SIG_SETMASK, options.signal_mask, nullptr);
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

base::Status Child::start_isolated(std::vector<std::string> command, int error_stream) {
  CHECK(pid_ == 0);
  name_ = command.at(0);
  std::signal(SIGCHLD, SIG_DFL);
  std::vector<char*> words;
  words.reserve(command.size() + 1);
  for (auto& word : command) words.push_back(word.data());
  words.push_back(nullptr);
  sigset_t none, all;
  ::sigemptyset(&none);
  ::sigfillset(&all);
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  ::posix_spawnattr_setsigmask(&attributes, &none);
  ::posix_spawnattr_setsigdefault(&attributes, &all);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  posix_spawn_file_actions_t files;
  ::posix_spawn_file_actions_init(&files);
  int error = ::posix_spawn_file_actions_adddup2(&files, error_stream, STDERR_FILENO);
  if (error == 0) error = ::posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  if (error == 0) error = ::posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
  if (error == 0) error = ::posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
  pid_t child = 0;
  if (error == 0) error = ::posix_spawn(&child, words[0], &files, &attributes, words.data(), environ);
  ::posix_spawn_file_actions_destroy(&files);
  ::posix_spawnattr_destroy(&attributes);
  if (error != 0) return base::fail(base::errno_error("cannot start " + name_, error));
  pid_ = child;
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
