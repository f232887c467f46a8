#include "cmd/partc/lock/guard.h"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <utility>

#include "cmd/partc/lock/descendants.h"
#include "lib/common/base/printable.h"
#include "lib/control/task/child.h"

namespace cantle::partc {
namespace {

constexpr int kExitCannotRun = 126;

// Otherwise `pkill -9 partc` or `pkill -9 -f 'partc lock'` would kill the guard together with partc.
void rename_to_guard() {
  ::prctl(PR_SET_NAME, "cantle-guard");
  const size_t size = std::strlen(program_invocation_name);  // this is argv[0]
  std::memset(program_invocation_name, ' ', size);
  std::string_view("guard").copy(program_invocation_name, size);
}

// The inherited handlers would report signals to partc's event loop.
void remove_signal_handlers() {
  for (int number = 1; number < NSIG; ++number) {
    struct sigaction action {};
    if (::sigaction(number, nullptr, &action) == 0 && action.sa_handler != SIG_IGN) std::signal(number, SIG_DFL);
  }
}

class Guard {
 public:
  Guard(pid_t partc, GuardState& state) : partc_(partc), state_(state) {}

  void start(std::vector<std::string> command, const sigset_t& signal_mask) {
    const auto report = [name = base::excerpt(command.at(0))](int error) {
      ::dprintf(STDERR_FILENO, "partc: cannot run %s: %s\n", name.c_str(), std::strerror(error));
      return error == ENOENT ? daemon::kExitNotExecuted : kExitCannotRun;
    };
    const auto pid = daemon::spawn_process(
        std::move(command), {.restore_sigpipe = true, .signal_mask = &signal_mask, .on_exec_error = report});
    if (pid) return state_.command.store(*pid);
    ::dprintf(STDERR_FILENO, "partc: %s\n", pid.error().text.c_str());
    state_.wait_status = W_EXITCODE(kExitCannotRun, 0);
  }

  bool protected_by_lock() const { return partc_lives() && now() < state_.deadline.load(); }

  // Collects the processes that have ended. Returns whether any are left.
  bool reap() {
    for (;;) {
      int status = 0;
      const pid_t pid = ::waitpid(-1, &status, WNOHANG);
      if (pid <= 0) return pid == 0;
      if (pid != state_.command || state_.wait_status != GuardState::kRunning) continue;
      state_.wait_status = status;
      signal_partc(SIGCHLD);
    }
  }

  // Waits for a signal or the deadline. A command that signals its parent means partc, so the signal is passed on.
  void wait() const {
    // The timeout does not advance while the host is suspended, so it is kept short.
    constexpr base::Duration kWaitMax = std::chrono::milliseconds(500);
    const auto left = std::clamp(state_.deadline.load() - now(), base::Duration::zero(), kWaitMax);
    const timespec timeout{.tv_sec = 0, .tv_nsec = std::chrono::nanoseconds(left).count()};
    sigset_t all;
    ::sigfillset(&all);
    siginfo_t info{};
    const int number = ::sigtimedwait(&all, &info, &timeout);
    const bool from_process = info.si_code <= 0;
    if (number > 0 && from_process && info.si_pid != partc_ && info.si_pid != ::getpid()) signal_partc(number);
  }

  // Repeats, because a process can fork between the listing and the signal.
  void kill_all() {
    constexpr int kPauseMs = 10;
    for (const auto end = now() + kKillWait; reap(); ::poll(nullptr, 0, kPauseMs)) {
      if (now() > end) return (void)::dprintf(STDERR_FILENO, "partc: %s\n", kSurvivorsText);
      if (state_.wait_status == GuardState::kRunning) ::kill(state_.command, SIGKILL);  // even without /proc
      for (const pid_t pid : descendants_of(::getpid())) ::kill(pid, SIGKILL);
    }
  }

 private:
  static base::Instant now() { return base::SystemClock().now(); }
  bool partc_lives() const { return ::getppid() == partc_; }
  void signal_partc(int number) const {
    if (partc_lives()) ::kill(partc_, number);
  }

  const pid_t partc_;
  GuardState& state_;
};

}  // namespace

void run_guard(pid_t partc, std::vector<std::string> command, const sigset_t& signal_mask, GuardState& state) {
  ::prctl(PR_SET_CHILD_SUBREAPER, 1);
  ::prctl(PR_SET_PDEATHSIG, SIGCHLD);  // only to end wait()
  rename_to_guard();
  remove_signal_handlers();
  Guard guard(partc, state);
  if (guard.protected_by_lock()) guard.start(std::move(command), signal_mask);
  ::setsid();
  ::close(STDIN_FILENO);
  ::close(STDOUT_FILENO);
  ::closefrom(STDERR_FILENO + 1);
  while (guard.reap() && guard.protected_by_lock()) guard.wait();
  guard.kill_all();
  ::_exit(0);
}

}  // namespace cantle::partc
