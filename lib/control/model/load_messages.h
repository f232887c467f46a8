// The reply to partition.load: cumulative request counters of a server's replicas.
#pragma once

#include "lib/common/model/messages/client_messages.h"

namespace cantle::model {

struct PartitionLoad {
  PartitionId id;
  std::string table;
  Region region;
  std::string keys;  // the key range, for display
  uint64_t reads = 0, writes = 0;
  uint64_t bytes = 0;    // of requests and results
  uint64_t time_us = 0;  // sum of the requests' durations
  CANTLE_FIELDS(id, table, region, keys, reads, writes, bytes, time_us)
};

struct LoadReply {
  Incarnation incarnation;
  uint64_t clock_us = 0;                  // monotonic within one incarnation
  std::vector<PartitionLoad> partitions;  // only those that have served a request
  CANTLE_FIELDS(incarnation, clock_us, partitions)
};

}  // namespace cantle::model
