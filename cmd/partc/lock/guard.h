// The guard: a process between partc and the command, which kills the command and all its descendants if partc dies or
// lets a deadline pass, for example because it got SIGSTOP.
//
// The guard is a subreaper, so a descendant that daemonizes stays below it. That needs no privileges, unlike a cgroup
// or a PID namespace. It moves to a session of its own, so that a signal to partc's process group does not reach it.
//
//   partc -> guard -> parent -> command
//
// The command and its parent, a helper that only waits for it, stay in partc's process group, so the terminal and job
// control work as usual. Both helpers record their signals and relay them to partc. That tells partc who else got a
// signal: the process group if the parent did, and every process if the guard did too.
#pragma once

#include <sys/types.h>

#include <array>
#include <atomic>
#include <csignal>
#include <string>
#include <vector>

#include "lib/common/base/time.h"

namespace cantle::partc {

// How long to repeat SIGKILL before reporting that processes survive, for example because they belong to another user.
constexpr base::Duration kKillWait = std::chrono::seconds(10);
constexpr const char* kSurvivorsText = "cannot stop all processes of the command; they run without the lock";

constexpr int kRelayedSignal = 0x63616e74;  // the sigqueue() value of a signal that a helper sends to partc

using SignalTimes = std::array<std::atomic<base::Instant>, NSIG>;  // when each signal last arrived

// In memory that partc and the helpers share. A helper sends SIGCHLD to partc after it sets `wait_status`.
struct GuardState {
  static constexpr int kRunning = -1;

  std::atomic<base::Instant> deadline{};  // written by partc
  std::atomic<pid_t> parent{0}, command{0};
  std::atomic<int> wait_status{kRunning};  // of the command, as from waitpid()
  SignalTimes parent_signals{}, guard_signals{};
};

// Call it in a new child of `partc` that has all signals blocked. The command gets `signal_mask`. Once the command has
// started, the helpers close every descriptor but stderr. The guard exits with status 0 only if no descendant is left.
[[noreturn]] void run_guard(pid_t partc, std::vector<std::string> command, const sigset_t& signal_mask,
                            GuardState& state);

}  // namespace cantle::partc
