// The table that a backup is restored into.
#pragma once

#include "cmd/partc/backup/commands.h"
#include "cmd/partc/backup/manifest.h"

namespace cantle::backup {

base::Result<bool> table_exists(client::MdClient& md, const std::string& name, base::Duration timeout);

// Creates the table as the manifest describes it, spread over this cluster's servers. An existing table is used as it
// is if it is empty; otherwise the result is `exists`.
base::Status prepare_target(partc::Tool& tool, const std::string& name, const Manifest& manifest,
                            const RestoreFlags& flags, base::Duration timeout);

}  // namespace cantle::backup
