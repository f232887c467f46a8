// Runs one rclone command. rclone reads credentials from its own configuration, so partc never handles them.
#pragma once

#include "cmd/partc-backup/storage/storage.h"

namespace cantle::storage {

// Returns the standard output, in a temporary file. `input` is a file. The process ends with this call or with partc.
// not_found: the folder does not exist. usage: rclone or the remote is not set up. unavailable: it made no progress.
base::Result<Object> run_rclone(Names arguments, const Descriptor& input, const RemoteOptions& options,
                                const Tick& tick);

}  // namespace cantle::storage
