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
  bool inherited() const { return forks_ != count_; }

 private:
  static inline uint64_t count_ = 0;  // only a new child changes it, while it has a single thread
  static inline const int counting_ = pthread_atfork(nullptr, nullptr, [] { ++count_; });

  uint64_t forks_ = count_;
};

}  // namespace cantle::api
