// The profile that is stored in a cluster.
//
// It is the value of the cluster's root znode, which releases without profiles neither read nor overwrite. A cluster
// with a profile therefore needs no newer format.
#pragma once

#include "lib/coord/layout.h"
#include "lib/coord/sync_session.h"
#include "lib/daemon/profile/profile.h"

namespace cantle::daemon {

// mdserver keeps a copy of the value in this file of its data directory, for zkctl rebuild.
constexpr const char* kProfileFile = "profile";

std::string stored_profile_text(uint32_t number);
// The result can be newer than kNewestProfile.
base::Result<uint32_t> parse_stored_profile(std::string_view text);
// kNoProfile also if there is no cluster. The result can be newer than kNewestProfile.
base::Result<uint32_t> read_profile(coord::SyncSession& session, const coord::Layout& layout);
// identity: a later release stored this profile.
base::Status check_profile_known(uint32_t number);

}  // namespace cantle::daemon
