// Environment: the host interfaces and settings of an engine. Constant for the engine's lifetime.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "cmd/partd/engine/engine.h"
#include "lib/common/base/lifetime.h"

namespace cantle::store {

using Done = Engine::Done;

struct Environment : EngineParts {
  EngineConfig config;
  Identity identity;
  model::Epoch epoch;  // of our log blocks: the incarnation
  base::Lifetime lifetime{};
};

constexpr uint32_t kWriteRetryMs = 20, kSnapshotRetryMs = 50;

inline base::Error retry_later(base::Code code, std::string text, uint32_t after_ms = kWriteRetryMs) {
  base::Error error(code, std::move(text));
  error.retry_after_ms = after_ms;
  return error;
}

}  // namespace cantle::store
