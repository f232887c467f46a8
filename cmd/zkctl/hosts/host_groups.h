// Groups the processes and problems of zkctl status by host and cause. No I/O.
#pragma once

#include "cmd/zkctl/overview.h"

namespace cantle::zkctl {

// Sets `server_hosts`.
void locate_servers(Overview& o);

struct HostSummary {
  std::vector<std::string> processes;  // server IDs and ZooKeeper servers
  size_t answering = 0, marked_dead = 0;
  bool has_problem = false;

  const char* state() const {
    if (answering == 0) return marked_dead == processes.size() ? "dead" : "down";
    return has_problem ? "degraded" : "up";
  }
};
std::map<std::string, HostSummary> summarize_hosts(const Overview& o);

// A problem as it is shown. A host or server that is down is one of these, in place of the problems that follow
// from it.
struct Cause {
  Problem problem;
  std::vector<std::string> effects{};  // lines that name the first few of `tables`
  std::set<std::string> tables{};      // whose problems it replaces
};
// By host. The empty name has the problems of no particular host, and all problems of a one-host cluster.
std::map<std::string, std::vector<Cause>> group_problems(const Overview& o);

}  // namespace cantle::zkctl
