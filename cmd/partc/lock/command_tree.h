// CommandTree: a command and all its descendants, which run below a guard process (guard.h).
//
// This process becomes a subreaper too, so it inherits them if the guard is killed. One per process: it reaps every
// child. The destructor removes the guard and leaves the other processes running.
#pragma once

#include <sys/types.h>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "cmd/partc/lock/guard.h"
#include "lib/common/base/result.h"

namespace cantle::partc {

class CommandTree {
 public:
  CommandTree();
  ~CommandTree();
  CommandTree(const CommandTree&) = delete;
  CommandTree& operator=(const CommandTree&) = delete;

  // All processes get SIGKILL at the latest deadline given, or when this process dies. Call it before start() too.
  void extend_deadline(base::Instant deadline) { state_->deadline = std::max(state_->deadline.load(), deadline); }
  // A command that cannot be executed exits with status 126, or 127 if it does not exist.
  base::Status start(std::vector<std::string> arguments);
  // Call it after SIGCHLD. Returns whether any processes are left.
  bool reap();
  void signal_command(int number) const;
  void signal_all(int number) const;
  // As a shell reports it; absent while the command runs.
  std::optional<int> exit_status() const;
  bool killed() const;

 private:
  GuardState* state_;
  pid_t guard_ = 0;
};

}  // namespace cantle::partc
