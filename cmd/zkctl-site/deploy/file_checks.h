// Finds what would keep a host's daemons from starting or from working together, before any host gets the files.
//
// The host also has its own programs parse cantle.conf, because they may be of another release.
#pragma once

#include "cmd/zkctl-site/deploy/payload.h"
#include "lib/common/model/access/policy.h"

namespace cantle::deploy {

// Returns the paths that must already exist on the host.
base::Result<Words> check_host_files(const zkctl::setup::Site& site, const zkctl::setup::Host& host,
                                     const Payload::Files& files, const model::access::Policy& roles);

}  // namespace cantle::deploy
