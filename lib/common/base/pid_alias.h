// PidAlias: while it exists, getpid() returns another number in this thread. lmdb_environment.h says why.
//
// Shared libraries see the alias only if the program exports this module's getpid(). libcantle.so does not.
#pragma once

#include <sys/types.h>

namespace cantle::base {

class PidAlias {
 public:
  explicit PidAlias(pid_t alias);  // 0: the real PID
  ~PidAlias();
  PidAlias(const PidAlias&) = delete;
  PidAlias& operator=(const PidAlias&) = delete;

  static pid_t random();  // above every real PID
};

}  // namespace cantle::base
