// The table that a backup is restored into.
#pragma once

#include "cmd/partc/backup/commands.h"
#include "cmd/partc/backup/manifest.h"

namespace cantle::backup {

// Creates the table as the manifest describes it, spread over this cluster's servers. An existing table is used as it
// is if it is empty; otherwise the result is `exists`.
base::Status prepare_target(partc::Tool& tool, const std::string& name, const Manifest& manifest,
                            const RestoreFlags& flags, base::Duration timeout);

}  // namespace cantle::backup
