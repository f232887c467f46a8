// The guard: a process between partc and the command, which kills the command and all its descendants if partc dies or
// lets a deadline pass, for example because it got SIGSTOP.
//
// The guard is a subreaper, so a descendant that daemonizes stays below it. That needs no privileges, unlike a cgroup
// or a PID namespace. It starts the command in partc's process group and then moves to a session of its own, so the
// terminal and job control work as usual, and a signal to the group does not reach it.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <csignal>
#include <string>
#include <vector>

#include "lib/common/base/time.h"

namespace cantle::partc {

// How long to repeat SIGKILL before reporting that processes survive, for example because they belong to another user.
constexpr base::Duration kKillWait = std::chrono::seconds(10);
constexpr const char* kSurvivorsText = "cannot stop all processes of the command; they run without the lock";

// In memory that partc and the guard share. The guard sends SIGCHLD to partc after it sets `wait_status`.
struct GuardState {
  static constexpr int kRunning = -1;

  std::atomic<base::Instant> deadline{};  // written by partc
  std::atomic<pid_t> command{0};
  std::atomic<int> wait_status{kRunning};  // of the command, as from waitpid()
};

// Call it in a new child of `partc` that has all signals blocked. The command gets `signal_mask`. Once the command has
// started, the guard closes every descriptor but stderr. It exits when it has no descendants left.
[[noreturn]] void run_guard(pid_t partc, std::vector<std::string> command, const sigset_t& signal_mask,
                            GuardState& state);

}  // namespace cantle::partc
