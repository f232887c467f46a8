// Environment: the host interfaces and settings of an engine. Constant for the engine's lifetime.
#pragma once

#include <memory>

#include "cmd/partd/engine/engine.h"

namespace cantle::store {

using Done = Engine::Done;

struct Environment : EngineParts {
  EngineConfig config;
  Identity identity;
  model::Epoch epoch;  // of our log blocks: the incarnation
  std::shared_ptr<int> alive = std::make_shared<int>(0);

  template <class F>
  auto guarded(F fn) const {  // a callback that does nothing once the engine is gone
    return [fn = std::move(fn), alive = std::weak_ptr(alive)](auto&&... args) mutable {
      if (!alive.expired()) fn(std::forward<decltype(args)>(args)...);
    };
  }
};

}  // namespace cantle::store
