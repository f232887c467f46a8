// Suggests --escaped when a key argument looks percent-encoded and matches no record.
#pragma once

#include "lib/common/daemon/cli/escaped_keys.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {

// For a write or delete, which succeeds whether or not the key exists: reads the suspect key first, and prints the hint
// if it is absent. The default accepts a new key such as a%20b silently, because URLs are common keys.
void suggest_escaped_if_absent(Tool& tool, client::Client& client, const CommonFlags& flags,
                               cli::KeyLook least = cli::KeyLook::escaped_binary);

}  // namespace cantle::partc
