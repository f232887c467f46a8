// Messages of the trash.* methods of a partition server; see cantle-protocol(7).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/model/block.h"
#include "lib/model/fields.h"
#include "lib/model/ids.h"
#include "lib/model/interval.h"
#include "lib/model/version.h"

namespace cantle::model {

struct TrashedReplica {
  PartitionId partition{};
  AssignmentId assignment{};
  Interval interval{};
  LogPoint applied{};
  bool intact = true;  // false: it was known to lack records
  CANTLE_FIELDS(partition, assignment, interval, applied, intact)
};

struct TrashListRequest {
  TableUuid table_uuid{};
  uint64_t skip = 0;  // replicas that earlier replies listed
  CANTLE_FIELDS(table_uuid, skip)
};
struct TrashListReply {
  std::vector<TrashedReplica> replicas{};
  bool more = false;
  CANTLE_FIELDS(replicas, more)
};

struct TrashReadRequest {
  std::string table{};  // the name that the dropped table had; the caller needs the reader role on it
  TableUuid table_uuid{};
  PartitionId partition{};
  AssignmentId assignment{};
  Interval interval{};
  CANTLE_FIELDS(table, table_uuid, partition, assignment, interval)
};
struct TrashedRecord {
  std::string key{};  // a routing key
  std::string value{};
  Version version{};
  bool deleted = false;
  uint64_t expires_ms = 0;
  CANTLE_FIELDS(key, value, version, deleted, expires_ms)
};
struct TrashReadReply {
  std::vector<TrashedRecord> records{};
  std::string next{};  // where the following page begins; empty: the interval is complete
  CANTLE_FIELDS(records, next)
};

}  // namespace cantle::model
