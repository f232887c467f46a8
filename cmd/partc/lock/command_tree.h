// CommandTree: a child command and all its descendants.
//
// The command stays in our process group, so the terminal and job control work as usual. This process becomes a
// subreaper, so orphaned descendants can still be found. One per process: it reaps every child.
#pragma once

#include <sys/types.h>

#include <array>
#include <csignal>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/base/result.h"

namespace cantle::partc {

inline constexpr std::array kCrashSignals{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP};

class CommandTree {
 public:
  // A command that cannot be executed exits with status 126, or 127 if it does not exist. If this process dies, the
  // command gets SIGKILL; after a crash signal such as SIGSEGV or SIGABRT, so do its descendants.
  base::Status start(std::vector<std::string> arguments);
  // Collects the processes that have ended. Returns whether any are left.
  bool reap();
  void signal_command(int number) const;
  void signal_all(int number) const;
  // As a shell reports it; absent while the command runs.
  std::optional<int> exit_status() const { return exit_status_; }
  bool killed() const { return killed_; }

 private:
  pid_t command_ = 0;
  std::optional<int> exit_status_;
  bool killed_ = false;
};

}  // namespace cantle::partc
