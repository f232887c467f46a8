// Suggests --escaped when a key argument looks percent-encoded and matches no record.
#pragma once

#include "lib/control/partc/tool.h"
#include "lib/common/daemon/cli/escaped_keys.h"

namespace cantle::partc {

// Prints the hint, once per process, if some key argument has at least the look `least`.
void suggest_escaped(const Tool& tool, cli::KeyLook least = cli::KeyLook::escaped_text);

// For a write or delete, which succeeds whether or not the key exists: reads the suspect key first, and prints the hint
// if it is absent. The default accepts a new key such as a%20b silently, because URLs are common keys.
void suggest_escaped_if_absent(Tool& tool, client::Client& client, const CommonFlags& flags,
                               cli::KeyLook least = cli::KeyLook::escaped_binary);

}  // namespace cantle::partc
