// The steps that take a site from its state to its plan.
//
// Invariants
//   * Planning again after any step, finished or not, yields the remaining work.
//   * Every stopped unit is started before a running one is stopped, except in the move from embedded coordination.
//   * Unless downtime is allowed, a restart follows a wait until that host can stop.
//   * No empty cluster or ensemble is created beside hosts that have data.
#pragma once

#include "cmd/zkctl/deploy/logic/state.h"

namespace cantle::deploy {

struct Step {
  size_t host = 0;       // its number; 0 for this machine
  std::string action{};  // "zkctl", or a function in host_script.sh
  Words arguments{};

  std::string text() const;
  bool operator==(const Step&) const = default;
};

// `state` must have passed find_problems(). If the coordination service of an existing cluster is down, the steps only
// bring it back; plan again afterwards.
std::vector<Step> plan_steps(const State& state);

// Why the steps are certain to make tables unavailable; empty if they are not.
std::string downtime_reason(const State& state, const std::vector<Step>& steps);

}  // namespace cantle::deploy
