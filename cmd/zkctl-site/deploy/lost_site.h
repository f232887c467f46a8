// Recreates a lost site directory from the files on its hosts.
//
// The directory gets a new CA, administrator and tokens. The hosts keep their secrets, and trust both CAs, until the
// next rotation (setup/rotation.h).
#pragma once

#include "cmd/zkctl-site/deploy/remote.h"
#include "cmd/zkctl-site/setup/site.h"

namespace cantle::zkctl::setup {

// The directory must be empty, unless an earlier call has recreated it.
base::Status recover_site(const Site& site, const deploy::Remote& remote, const std::string& address);

}  // namespace cantle::zkctl::setup
