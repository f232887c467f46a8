// Table limits and load shedding: their errors, and the messages that servers exchange. See design/interface.md.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/map/table_config.h"

namespace cantle::model {

inline bool is_table_full(const base::Error& error) {
  return error.code == base::Code::read_only && error.detail == kMaxBytesOption;
}
inline bool is_rate_limited(const base::Error& error) {
  return error.code == base::Code::overloaded && error.detail == kMaxRateOption;
}

struct TableSizeRequest {
  std::string table{};
  CANTLE_FIELDS(table)
};
struct ReplicaBytes {
  PartitionId partition{};
  uint64_t bytes = 0;
  CANTLE_FIELDS(partition, bytes)
};
struct TableSizeReply {
  std::vector<ReplicaBytes> replicas{};
  CANTLE_FIELDS(replicas)
};

struct ActivityReply {
  bool interactive = false;
  bool overloaded = false;
  CANTLE_FIELDS(interactive, overloaded)
};

}  // namespace cantle::model
