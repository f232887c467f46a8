// The --profile flag, and how a profile becomes the defaults of a program's other options.
//
//   add_profile_flag(app);                        // daemon::run() applies the flag
//   TRY(follow_profile(app, session, cluster));   // without the flag, applies the cluster's profile
//
// Applying a profile updates the variables that the options are bound to. It skips every option that was set on the
// command line, in the environment or in the configuration file.
#pragma once

#include <optional>

#include "lib/daemon/app.h"
#include "lib/daemon/profile/stored.h"

namespace cantle::daemon {

void add_profile_flag(CLI::App& app);
// Empty if the program has no such flag, or it is not set.
std::optional<uint32_t> chosen_profile(const CLI::App& app);

void apply_profile(CLI::App& app, uint32_t number);
// Both return the profile in effect. The second opens a session of its own.
base::Result<uint32_t> follow_profile(CLI::App& app, coord::SyncSession& session, const std::string& cluster);
base::Result<uint32_t> follow_profile(CLI::App& app, const GlobalFlags& flags);

}  // namespace cantle::daemon
