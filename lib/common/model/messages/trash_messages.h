// Messages of the trash.* methods of a partition server; see design/interface.md.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/common/model/block.h"
#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/interval.h"
#include "lib/common/model/version.h"

namespace cantle::model {

struct TrashedReplica {
  PartitionId partition{};
  AssignmentId assignment{};
  Interval interval{};
  LogPoint applied{};
  bool intact = true;      // false: it was known to lack records
  bool unapplied = false;  // its log had blocks past `applied`, which it did not know to be committed
  CANTLE_FIELDS(partition, assignment, interval, applied, intact, unapplied)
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
  bool txns = false;    // read the locks and decisions of transactions in place of the records
  std::string after{};  // with `txns`: the previous reply's `next`
  CANTLE_FIELDS(table, table_uuid, partition, assignment, interval, txns, after)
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
  bool txns = false;   // the values are those of txn_put records
  CANTLE_FIELDS(records, next, txns)
};

}  // namespace cantle::model
