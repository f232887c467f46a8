// Runs scripts and functions against a transaction's view. Each run has a new interpreter, so runs share no state.
//
// A script suspends with its fiber. If it reaches a limit or its view stops, it ends and these throw RunStopped.
#pragma once

#include "cmd/respgate/script/redis_api.h"
#include "cmd/respgate/script/script.h"

namespace cantle::respgate {

// The call is NAME script numkeys key... argument...
Outcome run_script(const Call& call, const Script& script);
// The call is NAME function numkeys key... argument...
Outcome run_function(const Call& call, const Script& library);
// Runs the top level of a library.
base::Result<ScriptFunctions> functions_of(View& view, const Script& library);

}  // namespace cantle::respgate
