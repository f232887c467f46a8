// A watch as a hint (S33): one at a time.
#pragma once

#include <functional>
#include <utility>

#include "lib/common/base/lifetime.h"
#include "lib/common/coord/coord.h"

namespace cantle::meta {

// Returns null if a watch is already armed. `armed` must last as long as `lifetime`; it is cleared before `fired` runs.
inline coord::Watch hint_watch(bool& armed, const base::Lifetime& lifetime, std::function<void()> fired) {
  if (std::exchange(armed, true)) return nullptr;
  return lifetime.guard([&armed, fired = std::move(fired)] {
    armed = false;
    fired();
  });
}

}  // namespace cantle::meta
