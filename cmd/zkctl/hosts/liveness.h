// A crashed server stays registered until its session expires. Commands that treat running and lost servers
// differently call this first, so that their result does not depend on how soon after a crash they run.
#pragma once

#include "cmd/zkctl/tool.h"

namespace cantle::zkctl {

// Longer than the sessions that ZooKeeper grants by default, which last at most 40 s.
constexpr base::Duration kSessionExpiryMax = std::chrono::seconds(45);

// Those of `servers`, or of all servers if that is empty, that are registered and do not answer.
base::Result<std::vector<model::ServerId>> silent_servers(Tool& tool, const std::vector<model::ServerId>& servers);

// Waits until each of these servers either answers or is no longer registered.
// One that stays registered for kSessionExpiryMax is running out of this host's reach, and is left as live.
// cancelled: `timeout` ended first.
base::Status await_liveness(Tool& tool, const std::vector<model::ServerId>& servers, base::Duration timeout);

}  // namespace cantle::zkctl
