// The `health` method of partd, with which servers check each other's clocks, links and speed.
#pragma once

#include <cstdint>
#include <optional>

#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/verdict.h"

namespace cantle::model {

struct HealthProbe {
  ServerId from;
  bool test_disk = false;  // asks an idle server to measure its disk
  CANTLE_FIELDS(from, test_disk)
};

struct SpeedReport {
  uint32_t sync_ms = 0;      // the longest recent sync, including one in progress
  uint32_t sync_age_ms = 0;  // since the start of the last completed sync
  uint32_t delayed_ms = 0;   // by how much the event loop was late in the last two seconds
  bool writing = false;      // some recent sync was not a test
  CANTLE_FIELDS(sync_ms, sync_age_ms, delayed_ms, writing)
};

struct HealthReply {
  uint64_t wall_ms = 0;            // the server's own clock
  uint64_t cluster_ms = 0;         // the time that a majority has agreed on; 0: unknown
  uint64_t versions_until_ms = 0;  // push versions are ahead of that time until then
  bool coordinated = false;        // connected to the coordination service
  ServerVerdict verdict{};
  uint64_t run = 0;  // the random ID of the process
  std::optional<SpeedReport> speed{};
  CANTLE_FIELDS(wall_ms, cluster_ms, versions_until_ms, coordinated, verdict, run, speed)
};

}  // namespace cantle::model
