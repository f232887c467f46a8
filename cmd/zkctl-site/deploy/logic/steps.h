// The steps that take a site from its state to its plan.
//
// Invariants
//   * Planning again after any step, finished or not, yields the remaining work.
//   * Broken servers are repaired before a working one is stopped, except in a rebuild of the coordination data.
//   * Unless downtime is allowed, a restart follows a wait until that host can stop.
//   * A working host gets files that need a restart only after the previous host has restarted with its own.
//   * No empty cluster or ensemble is created beside hosts that have data, except in such a rebuild.
#pragma once

#include "cmd/zkctl-site/deploy/logic/state.h"

namespace cantle::deploy {

// A round of steps can reveal more work, such as the tables of a cluster that was down. This many are enough.
constexpr int kRoundsMax = 10;

struct Step {
  size_t host = 0;       // its number; 0 for this machine
  std::string action{};  // on a host, a function in host_script.sh; otherwise see executor.cc
  Words arguments{};
  std::set<size_t> tests{};  // the hosts whose new files are suspect if it fails

  std::string text() const;
  // Such a step is the last of its plan, and the directory must be read again after it.
  bool changes_directory() const {
    return action == "rotate-secrets" || action == "replace-passwords" || action == "rename-backup-jobs" ||
           action == "zookeeper-tls-stage";
  }
  bool operator==(const Step&) const = default;
};

// `state` must have passed find_problems(). Plan again after the steps, until there are none.
std::vector<Step> plan_steps(const State& state);

// Why the steps are certain to make tables unavailable; empty if they are not.
std::string downtime_reason(const State& state, const std::vector<Step>& steps);
// The same for a restart of every host.
std::string rolling_downtime_reason(const State& state);

}  // namespace cantle::deploy
