// Holds back a signal while a program starts, so that it does not take its default action. An io::Signal for it then
// receives it, and leaves it ignored when it is destroyed. Call this before starting threads.
#pragma once

#include <csignal>

namespace cantle::io {

inline void hold_signal(int number) {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, number);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

}  // namespace cantle::io
