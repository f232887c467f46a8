// Runs Lua scripts against a transaction's view. Each run has a new interpreter, so scripts share no state.
#pragma once

#include "cmd/respgate/commands/command.h"

namespace cantle::respgate {

constexpr uint64_t kScriptInstructionsMax = 50'000'000;  // for the scripts of one transaction together

base::Status check_script(const std::string& source);  // compiles it
// A script that reaches a limit fails the transaction. One that reads a key outside the snapshot is cut short.
Outcome run_script(const Call& call, std::span<const std::string> keys, std::span<const std::string> args);

}  // namespace cantle::respgate
