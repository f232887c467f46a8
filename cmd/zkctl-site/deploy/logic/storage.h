// The checks of a host's mounts and free space.
#pragma once

#include "cmd/zkctl-site/deploy/logic/state.h"

namespace cantle::deploy {

// The directories that the probe must report on. They need not exist yet.
Words storage_paths(const HostState& host);

struct StorageFindings {
  Words problems{}, advice{};
  bool unmounted = false;  // then missing data may not be lost
};
// A full disk that already has data is only advice, because the deploy may be the one that adds space.
StorageFindings check_storage(const State& state, const HostState& host);

// The mount point of ZooKeeper's data, which its unit then requires at each start. Empty on the root file system.
std::string zookeeper_mount(const HostState& host);

}  // namespace cantle::deploy
