// zkctl's names for lib/route/place.h.
#pragma once

#include "lib/route/place.h"

namespace cantle::zkctl {

using Candidate = route::Candidate;
using route::place;

}  // namespace cantle::zkctl
