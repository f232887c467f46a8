// The link.delay notification: a follower tells its leaders how long their blocks are waiting, so that they do not
// send them again. It is only a hint, and releases that do not know it ignore it.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"

namespace cantle::model {

struct DelayedLink {
  ServerId to;
  uint32_t delay_ms = 0;
  CANTLE_FIELDS(to, delay_ms)
};

struct LinkDelay {
  ServerId from;
  uint32_t sync_ms = 0;  // the time since the journal last made progress
  std::vector<DelayedLink> links{};
  CANTLE_FIELDS(from, sync_ms, links)
};

}  // namespace cantle::model
