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
#include <fstream>
#include <iterator>
#include <utility>

#include "cmd/partc/lock/descendants.h"
#include "lib/common/base/printable.h"
#include "lib/control/task/child.h"

namespace cantle::partc {
namespace {

constexpr int kExitCannotRun = 126;

// Otherwise `pkill partc` or `pkill -f 'lock locks'` would signal the helpers together with partc. SIGKILL would leave
// the command unguarded, and any other signal would seem to have reached the command too.
void rename_to_guard() {
  ::prctl(PR_SET_NAME, "cantle-guard");
  std::ifstream command_line("/proc/self/cmdline");
  const auto size = static_cast<size_t>(std::distance(std::istreambuf_iterator<char>(command_line), {}));
  if (size == 0) return;
  std::memset(program_invocation_name, 0, size);  // this is argv[0], and the other arguments follow it
  std::string_view("guard").copy(program_invocation_name, size - 1);
}

// The inherited handlers would report signals to partc's event loop.
void remove_signal_handlers() {
  for (int number = 1; number < NSIG; ++number) {
    struct sigaction action {};
    if (::sigaction(number, nullptr, &action) == 0 && action.sa_handler != SIG_IGN) std::signal(number, SIG_DFL);
  }
}

void close_all_but_stderr() {
  ::close(STDIN_FILENO);
  ::close(STDOUT_FILENO);
  ::closefrom(STDERR_FILENO + 1);
}

base::Instant current_time() { return base::SystemClock().now(); }

// What the guard and the command's parent have in common. `creator` is the process that started this one.
class Helper {
 public:
  Helper(pid_t partc, pid_t creator, GuardState& state) : partc_(partc), creator_(creator), state_(state) {}

  bool creator_lives() const { return ::getppid() == creator_; }

  // Waits for one signal, and records it in `times` unless that is null. Returns whether there was one. A command that
  // signals its parent means partc, so the signal is relayed.
  bool relay_signal(base::Duration wait, SignalTimes* times) const {
    // The timeout does not advance while the host is suspended, so it is kept short.
    const auto left = std::clamp(wait, base::Duration::zero(), kWaitMax);
    const timespec timeout{.tv_sec = 0, .tv_nsec = std::chrono::nanoseconds(left).count()};
    sigset_t all;
    ::sigfillset(&all);
    siginfo_t info{};
    const int number = ::sigtimedwait(&all, &info, &timeout);
    if (number <= 0) return false;
    const bool from_process = info.si_code <= 0;
    if (from_process && (info.si_pid == creator_ || info.si_pid == ::getpid())) return true;
    // The kernel's SIGHUP may be for the group or only for partc, whereas partc recognizes Ctrl-C by itself.
    if (times != nullptr && (from_process || number == SIGHUP)) (*times)[number] = current_time();
    if (from_process) signal_partc(number);
    return true;
  }

  // Only the first report counts.
  void report_end(int wait_status) const {
    if (int running = GuardState::kRunning; state_.wait_status.compare_exchange_strong(running, wait_status))
      signal_partc(SIGCHLD);
  }

  void report_start_failure(const base::Error& error) const {
    ::dprintf(STDERR_FILENO, "partc: %s\n", error.text.c_str());
    report_end(W_EXITCODE(kExitCannotRun, 0));
  }

  static constexpr base::Duration kWaitMax = std::chrono::milliseconds(500);

 private:
  void signal_partc(int number) const {
    if (creator_lives()) ::sigqueue(partc_, number, {.sival_int = kRelayedSignal});
  }

  const pid_t partc_, creator_;
  GuardState& state_;
};

void run_parent(const Helper& helper, std::vector<std::string> command, const sigset_t& signal_mask,
                GuardState& state) {
  state.parent = ::getpid();
  if (::prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || !helper.creator_lives()) return;
  const auto report = [name = base::excerpt(command.at(0))](int error) {
    ::dprintf(STDERR_FILENO, "partc: cannot run %s: %s\n", name.c_str(), std::strerror(error));
    return error == ENOENT ? daemon::kExitNotExecuted : kExitCannotRun;
  };
  const auto pid = daemon::spawn_process(
      std::move(command), {.restore_sigpipe = true, .signal_mask = &signal_mask, .on_exec_error = report});
  if (!pid) return helper.report_start_failure(pid.error());
  state.command = *pid;
  while (helper.relay_signal({}, nullptr)) continue;  // these may have come before the command existed
  close_all_but_stderr();
  int status = 0;
  while (::waitpid(*pid, &status, WNOHANG) == 0) helper.relay_signal(Helper::kWaitMax, &state.parent_signals);
  while (helper.relay_signal({}, &state.parent_signals)) continue;  // one of these may have ended the command
  helper.report_end(status);
}

class Guard {
 public:
  Guard(pid_t partc, GuardState& state) : partc_(partc), helper_(partc, partc, state), state_(state) {}

  void start(std::vector<std::string> command, const sigset_t& signal_mask) {
    const Helper parent(partc_, ::getpid(), state_);
    parent_ = ::fork();
    if (parent_ < 0) helper_.report_start_failure(base::errno_error("cannot start the command", errno));
    if (parent_ != 0) return;
    run_parent(parent, std::move(command), signal_mask, state_);
    ::_exit(0);
  }

  bool protected_by_lock() const { return helper_.creator_lives() && current_time() < state_.deadline.load(); }

  // Collects the processes that have ended. Returns whether any are left.
  bool reap() {
    for (;;) {
      int status = 0;
      const pid_t pid = ::waitpid(-1, &status, WNOHANG | WUNTRACED);
      if (pid <= 0) return pid == 0;
      if (pid != parent_) continue;
      if (WIFSTOPPED(status)) {
        ::kill(parent_, SIGCONT);
        continue;
      }
      state_.parent = parent_ = 0;
      helper_.report_end(W_EXITCODE(0, SIGKILL));  // the kernel kills a command whose parent has died
    }
  }

  // Waits for a signal or the deadline.
  void wait() const { helper_.relay_signal(state_.deadline.load() - current_time(), &state_.guard_signals); }

  // Repeats, because a process can fork between the listing and the signal. Returns whether all have ended.
  bool kill_all() {
    constexpr int kPauseMs = 10;
    for (const auto end = current_time() + kKillWait; reap(); ::poll(nullptr, 0, kPauseMs)) {
      if (current_time() > end) {
        ::dprintf(STDERR_FILENO, "partc: %s\n", kSurvivorsText);
        return false;
      }
      if (state_.command > 0 && state_.wait_status == GuardState::kRunning)
        ::kill(state_.command, SIGKILL);  // even without /proc
      for (const pid_t pid : descendants_of(::getpid())) ::kill(pid, SIGKILL);
    }
    return true;
  }

 private:
  const pid_t partc_;
  const Helper helper_;
  GuardState& state_;
  pid_t parent_ = 0;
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
  close_all_but_stderr();
  while (guard.reap() && guard.protected_by_lock()) guard.wait();
  ::_exit(guard.kill_all() ? 0 : 1);
}

}  // namespace cantle::partc
