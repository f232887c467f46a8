// ZkctlRunner: runs zkctl commands as child processes, a few at a time, without blocking the loop.
//
// Placing a table and draining its transactions are blocking code in zkctl. Running that program keeps them in one
// place, and keeps their time and memory out of the server.
//
// Ownership: destruction kills the children. No callback runs after it.
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <string>
#include <vector>

#include "lib/common/base/fd.h"
#include "lib/common/daemon/app.h"
#include "lib/common/io/timer.h"
#include "lib/control/task/child.h"

namespace cantle::partd {

// The zkctl next to this program, followed by the flags that give it this server's cluster and credentials.
std::vector<std::string> zkctl_command(const daemon::GlobalFlags& flags);

class ZkctlRunner {
 public:
  static constexpr size_t kRunningMax = 4, kWaitingMax = 64, kOutputMax = size_t{64} << 10;

  struct Job {
    // Called when the job starts. If it returns no words, the job ends with cancelled.
    std::function<std::vector<std::string>(base::Duration time_left)> command;
    base::Instant deadline;  // the child is killed then
    // Gets zkctl's own error, or one of these. overloaded, unavailable: it did not start. outcome_unknown: it was
    // killed, or failed without an error.
    std::function<void(base::Status)> done;
  };

  explicit ZkctlRunner(io::Loop& loop) : loop_(loop) {}
  void run(Job job);

 private:
  struct Running {
    Job job;
    daemon::Child child;
    base::Fd stderr_pipe;
    std::string output;  // the last kOutputMax bytes
  };

  void poll();
  base::Status start(Running& running);
  std::optional<base::Status> check(Running& running);

  io::Loop& loop_;
  std::deque<Job> waiting_;
  std::list<Running> running_;
  io::Timer timer_{loop_, [this] { poll(); }};
};

}  // namespace cantle::partd
