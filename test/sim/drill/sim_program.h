// SimProgram: the production main() of partc, zkctl or splitter as a simulated process.
//
// A command blocks, so each has a thread. Only one thread runs at a time, which keeps the run deterministic. As with
// SIGKILL, a killed command runs no destructor: its files are closed and its thread never resumes. The simulation must
// therefore have its own process, and never destroy a SimProgram.
#pragma once

#include <semaphore.h>

#include <set>

#include "test/drill/world.h"
#include "test/sim/coord.h"
#include "test/sim/io/context.h"

namespace cantle::sim {

// Makes base::SystemRandom draw from `random`. Null restores the kernel's numbers.
void replace_system_random(base::Random* random);

// A process that connects to clusters.
class ClusterUser : public ToolHost {
 public:
  using Clusters = std::map<std::string, CoordService>;  // by URL
  ClusterUser(Scheduler& scheduler, Network& network, Clusters& clusters, const std::string& host)
      : process_(scheduler, host, "tool"), network_(network), clusters_(clusters) {}

  LoopContext context() { return {&process_, &network_, {}, this}; }
  LoopContext route(uint16_t) override { return context(); }
  std::unique_ptr<coord::Session> open_coordination(const std::string& url) override {
    return clusters_.at(url).open(process_);
  }

 protected:
  Process process_;

 private:
  Network& network_;
  Clusters& clusters_;
};

class SimProgram final : public drill::Program, public drill::CallHooks, public ClusterUser {
 public:
  using ClusterUser::ClusterUser;
  // From now on, the system's clocks and random numbers are those of `process`, and commands' output is captured.
  static void take_over_system(Process& process);

  void start(std::vector<std::string> words);
  // Runs the command until it blocks again, if its wait has ended. Call it from outside any event.
  void resume_if_ready();

  std::optional<int> exit_status() override { return status_; }
  void kill() override { end(kKilled); }
  std::string printed(int fd) override { return printed_.at(fd); }

 private:
  void end(int status);
  bool run_until(const std::function<bool()>& done, Instant deadline) override;
  void die() override;
  void opened(int fd) override { files_.insert(fd); }
  void closed(int fd) override { files_.erase(fd); }
  bool captures(int fd, std::string_view bytes) override;

  sem_t resumed_{}, blocked_{};
  const std::function<bool()>* done_ = nullptr;
  Instant deadline_{};
  std::optional<int> returned_, status_;
  std::array<std::string, 3> printed_;
  std::set<int> files_;
};

}  // namespace cantle::sim
