// Environment: the host interfaces and settings of an engine. Constant for the engine's lifetime.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "cmd/partd/engine/engine.h"
#include "lib/common/base/lifetime.h"

namespace cantle::store {

// The parts refer to each other by these, so that a caller of one part does not compile the others.
class Applier;
class Catalog;
class Checkpoints;
class ExpiryIndexer;
class Health;
class IndexWriter;
class Journal;
class JournalQueue;
class Log;
class LogTrash;
class Memtable;
class QuorumTails;
class RecordCache;
class Retention;
class Segments;
class Superblock;
struct TenureRow;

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
