// What a program must do itself when it is PID 1 of a container. In any other process, these functions do nothing.
#pragma once

#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>

namespace cantle::io {

inline constexpr std::array kEndingSignals{SIGHUP, SIGINT, SIGQUIT, SIGABRT, SIGTERM};

// The kernel discards a signal for PID 1 that has no handler. This exits with the status that a shell would report.
inline void exit_if_init(int number) {
  if (::getpid() == 1) ::_exit(128 + number);
}

// The same as a handler. A forked child has it until it executes a program.
inline void end_by_signal(int number) {
  exit_if_init(number);
  std::signal(number, SIG_DFL);
  ::raise(number);
}

inline bool has_default_action(int number) {
  struct sigaction action {};
  return ::sigaction(number, nullptr, &action) == 0 &&
         (action.sa_handler == SIG_DFL || action.sa_handler == end_by_signal);
}

// Makes one of kEndingSignals end PID 1, unless it is ignored or handled.
inline void emulate_default_action(int number) {
  if (::getpid() == 1 && std::ranges::count(kEndingSignals, number) != 0 && has_default_action(number))
    std::signal(number, end_by_signal);
}

// PID 1 inherits the processes whose parents have ended. Call this only when no child's exit status is still needed.
inline void reap_orphans() {
  while (::getpid() == 1 && ::waitpid(-1, nullptr, WNOHANG) > 0) continue;
}

}  // namespace cantle::io
