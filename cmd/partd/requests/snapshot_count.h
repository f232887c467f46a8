// Counts the records of a snapshot, and reads only what the engine's RangeCounts does not know.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cmd/partd/engine/engine.h"
#include "cmd/partd/engine/index/pins.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/task.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::partd {

struct CountRequest {
  store::Pin pin;
  model::Interval routing_keys;
  const model::KeyMapping* mapping = nullptr;
  model::Interval user_keys;
  std::vector<model::Interval> except;  // user keys
  base::WallMs as_of = 0;
};
struct Counted {
  uint64_t records = 0;
  std::optional<std::string> resume;  // the first routing key that is not covered; empty at the end of the range
};

// It stops after a bounded amount of work, and before an expired or unreadable record, which need an ordinary scan.
// The task never fails.
io::Task<Counted> count_snapshot(io::Loop& loop, store::Engine& engine, CountRequest request);

}  // namespace cantle::partd
