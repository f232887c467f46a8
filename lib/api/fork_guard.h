// ForkGuard: delays fork() while this thread runs library code that may hold a process-wide lock, such as OpenSSL's.
// A child would inherit that lock without its holder, and block when it connects.
//
// A fork waits for at most a second, because an application's callback may be waiting for the forking thread.
// Threads: a guard belongs to the thread that creates it. Guards may nest.
#pragma once

#include <functional>

namespace cantle::api {

class ForkGuard {
 public:
  ForkGuard();  // waits for a fork that has begun
  ~ForkGuard();
  ForkGuard(const ForkGuard&) = delete;
  ForkGuard& operator=(const ForkGuard&) = delete;

  // For a guard that lasts. A forking thread calls `interrupt`, which must make this thread call yield() soon.
  void set_interrupt(std::function<void()> interrupt);
  // Lets a waiting fork proceed, and returns after it.
  void yield();

 private:
  struct Gate;
  Gate& gate_;
  std::function<void()> interrupt_;
  const bool nested_;
};

}  // namespace cantle::api
