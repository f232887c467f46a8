#include "cmd/partc/lock/command_tree.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <new>
#include <utility>

#include "cmd/partc/lock/descendants.h"
#include "lib/common/base/check.h"
#include "lib/common/daemon/descriptor.h"
#include "lib/control/task/child.h"

namespace cantle::partc {
namespace {

GuardState* new_shared_guard_state() {
  static_assert(std::atomic<base::Instant>::is_always_lock_free);
  void* memory = ::mmap(nullptr, sizeof(GuardState), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  CHECK(memory != MAP_FAILED);
  return new (memory) GuardState;
}

}  // namespace

CommandTree::CommandTree() : state_(new_shared_guard_state()) {}

CommandTree::~CommandTree() {
  if (guard_ > 0) ::kill(guard_, SIGKILL);
  while (guard_ > 0 && ::waitpid(guard_, nullptr, 0) < 0 && errno == EINTR) continue;
  ::munmap(state_, sizeof(GuardState));
}

base::Status CommandTree::start(std::vector<std::string> arguments) {
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  std::array<int, 2> started{};  // the guard closes its end when the command has started
  if (::pipe2(started.data(), O_CLOEXEC) != 0) return base::fail(base::errno_error("cannot start the command", errno));
  sigset_t all, mask;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_SETMASK, &all, &mask);
  const pid_t self = ::getpid();
  guard_ = ::fork();
  const int error = errno;
  if (guard_ == 0) run_guard(self, std::move(arguments), mask, *state_);
  ::pthread_sigmask(SIG_SETMASK, &mask, nullptr);
  ::close(started[1]);
  char none = 0;
  daemon::read_waiting(started[0], &none, 1);
  ::close(started[0]);
  if (guard_ < 0) return base::fail(base::errno_error("cannot start the command", error));
  return base::ok();
}

bool CommandTree::reap() {
  for (;;) {
    int status = 0;
    const pid_t pid = ::waitpid(-1, &status, WNOHANG | WUNTRACED);
    if (pid <= 0) return pid == 0;
    if (pid != guard_) continue;
    if (WIFSTOPPED(status)) {
      ::kill(guard_, SIGCONT);
      continue;
    }
    guard_ = 0;
    // The kernel kills the command when the guard dies.
    if (!exit_status()) state_->wait_status = W_EXITCODE(0, SIGKILL);
  }
}

std::optional<int> CommandTree::exit_status() const {
  const int status = state_->wait_status;
  return status == GuardState::kRunning ? std::nullopt : std::optional(daemon::shell_exit_status(status));
}

bool CommandTree::killed() const { return exit_status() && WIFSIGNALED(state_->wait_status.load()); }

void CommandTree::signal_command(int number) const {
  if (state_->command > 0 && !exit_status()) ::kill(state_->command, number);
}

void CommandTree::signal_all(int number) const {
  auto processes = descendants_of(::getpid());
  if (processes.empty()) signal_command(number);  // without /proc
  processes.erase(guard_);
  for (const pid_t pid : processes) ::kill(pid, number);
}

}  // namespace cantle::partc
