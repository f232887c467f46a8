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
  // Listing /proc is slow on a busy host, and there are usually no children.
  if (siginfo_t info{}; ::waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0)
    unrelated_ = descendants_of(::getpid());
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
    if (pid < 0) return false;
    if (pid == 0) return guard_ > 0 || (adopted_ && (unrelated_.empty() || !processes().empty()));
    if (!WIFSTOPPED(status)) unrelated_.erase(pid);
    if (pid != guard_) continue;
    if (WIFSTOPPED(status)) {
      ::kill(guard_, SIGCONT);
      continue;
    }
    guard_ = 0;
    adopted_ = status != 0;
    // The kernel kills the command when the guard dies.
    if (!exit_status()) state_->wait_status = W_EXITCODE(0, SIGKILL);
  }
}

std::optional<int> CommandTree::exit_status() const {
  const int status = state_->wait_status;
  return status == GuardState::kRunning ? std::nullopt : std::optional(daemon::shell_exit_status(status));
}

bool CommandTree::killed() const { return exit_status() && WIFSIGNALED(state_->wait_status.load()); }

std::set<pid_t> CommandTree::command_if_running() const {
  return state_->command > 0 && !exit_status() ? std::set<pid_t>{state_->command.load()} : std::set<pid_t>{};
}

std::set<pid_t> CommandTree::processes() const {
  auto found = command_if_running();  // even without /proc
  if (guard_ > 0) found.merge(descendants_of(guard_));
  if (adopted_) found.merge(descendants_of(::getpid(), unrelated_));
  if (guard_ > 0) found.erase(state_->parent);
  return found;
}

void CommandTree::signal_all(int number) const {
  for (const pid_t pid : processes()) ::kill(pid, number);
}

void CommandTree::forward(const Signal& signal) {
  constexpr base::Duration kSameSignalWithin = std::chrono::seconds(2);
  const auto since = base::SystemClock().now() - kSameSignalWithin;
  const bool parent_got = state_->parent_signals[signal.number].exchange({}) > since;
  const bool guard_got = state_->guard_signals[signal.number].exchange({}) > since;
  const bool group_got = signal.direct_count > 0 && parent_got;
  for (const pid_t pid : signal.to_descendants ? processes() : command_if_running()) {
    if (signal.number == SIGTERM) terminated_.insert(pid);
    if (group_got && (guard_got || ::getpgid(pid) == ::getpgrp())) continue;
    for (unsigned i = 0; i < std::max(signal.direct_count, 1U); ++i) ::kill(pid, signal.number);
  }
}

void CommandTree::terminate_rest() const {
  for (const pid_t pid : processes())
    if (!terminated_.contains(pid)) ::kill(pid, SIGTERM);
}

}  // namespace cantle::partc
