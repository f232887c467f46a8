// Reads the state of a site's hosts and cluster.
#pragma once

#include "cmd/zkctl-site/deploy/payload.h"
#include "cmd/zkctl-site/deploy/remote.h"

namespace cantle::deploy {

struct SurveyOptions {
  std::set<size_t> skip{};  // host numbers
  std::string claim{};      // how to take the hosts' leases: "" (not at all), "try" or "force"
};

// An unreachable host or coordination service is part of the state, not an error. conflict: another deploy is running.
// Adds the hosts whose leases it took to `claimed`.
base::Result<State> survey(const Remote& remote, const Payload& payload, const SurveyOptions& options,
                           std::set<size_t>& claimed);

}  // namespace cantle::deploy
