// Finds typos in the names of CANTLE_* environment variables.
//
// Programs share one environment, and each knows only its own variables. An unknown name is therefore reported only if
// it is close to a known one, as CANTLE_ENDPOINT is to CANTLE_ENDPOINTS.
#pragma once

#include <set>
#include <string>

namespace cantle::daemon {

// Logs a warning with the likely name for each such variable. `known` has the variables of the program's options.
void warn_of_misspelt_variables(std::set<std::string> known);

}  // namespace cantle::daemon
