// A watch as a hint (S33): one at a time.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "lib/base/lifetime.h"
#include "lib/coord/coord.h"

namespace cantle::meta {

// Returns null if a watch is already armed. `armed` must last as long as `lifetime`; it is cleared before `fired` runs.
inline coord::Watch hint_watch(bool& armed, const base::Lifetime& lifetime, std::function<void()> fired) {
  if (std::exchange(armed, true)) return nullptr;
  return lifetime.guard([&armed, fired = std::move(fired)] {
    armed = false;
    fired();
  });
}

// The same for an owner that holds `alive`. Part of the released interface.
inline coord::Watch hint_watch(bool& armed, const std::shared_ptr<bool>& alive, std::function<void()> fired) {
  if (std::exchange(armed, true)) return nullptr;
  return [&armed, weak = std::weak_ptr(alive), fired = std::move(fired)] {
    if (!weak.lock()) return;
    armed = false;
    fired();
  };
}

}  // namespace cantle::meta
