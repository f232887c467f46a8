// Origin: the process that created an object.
//
// It counts forks, because a descendant can get the process ID of an ancestor that has exited, or have the same ID in
// another PID namespace.
// Threads: any.
#pragma once

#include <pthread.h>

#include <cstdint>

namespace cantle::api {

class Origin {
 public:
  // Whether this process is a forked descendant of the creator.
  bool inherited() const { return forks_ != forks(); }

 private:
  // Only a new child changes it, while it has a single thread.
  static uint64_t& forks() {
    static uint64_t count = [] {
      pthread_atfork(nullptr, nullptr, [] { ++forks(); });
      return uint64_t{0};
    }();
    return count;
  }

  uint64_t forks_ = forks();
};

}  // namespace cantle::api
