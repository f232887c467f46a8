// The `health` method of partd, with which servers check each other's clocks and links.
#pragma once

#include <cstdint>

#include "lib/model/fields.h"
#include "lib/model/ids.h"
#include "lib/model/verdict.h"

namespace cantle::model {

struct HealthProbe {
  ServerId from;
  CANTLE_FIELDS(from)
};

struct HealthReply {
  uint64_t wall_ms = 0;            // the server's own clock
  uint64_t cluster_ms = 0;         // the time that a majority has agreed on; 0: unknown
  uint64_t versions_until_ms = 0;  // push versions are ahead of that time until then
  bool coordinated = false;        // connected to the coordination service
  ServerVerdict verdict{};
  uint64_t run = 0;  // the random ID of the process
  CANTLE_FIELDS(wall_ms, cluster_ms, versions_until_ms, coordinated, verdict, run)
};

}  // namespace cantle::model
