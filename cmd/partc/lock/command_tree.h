// CommandTree: a command and all its descendants, which run below a guard process (guard.h).
//
// This process becomes a subreaper too, so it inherits them if the guard is killed. One per process: it reaps every
// child. The destructor removes the guard and leaves the other processes running.
//
// This process may have other children, such as a tee that a script started before `exec partc`. They get no signals.
#pragma once

#include <sys/types.h>

#include <algorithm>
#include <optional>
#include <set>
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
  void signal_all(int number) const;

  struct Signal {
    int number = 0;
    bool to_descendants = false;  // otherwise it is only for the command
    unsigned direct_count = 0;    // how often this process got it; 0 if only a helper did
  };
  // Passes a signal on to the processes that its sender has not signalled too.
  void forward(const Signal& signal);
  // Sends SIGTERM to the processes that have not got it from forward() or its sender.
  void terminate_rest() const;

  // As a shell reports it; absent while the command runs.
  std::optional<int> exit_status() const;
  bool killed() const;

 private:
  std::set<pid_t> command_if_running() const;
  std::set<pid_t> processes() const;

  GuardState* state_;
  pid_t guard_ = 0;
  bool adopted_ = false;  // the guard has ended before its descendants, which are now below this process
  std::set<pid_t> unrelated_, terminated_;
};

}  // namespace cantle::partc
