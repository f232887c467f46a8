// The requests and replies of `table.find`, `table.create` and `table.drop`. See design/interface.md.
#pragma once

#include <string>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"

namespace cantle::model {

constexpr size_t kCreateOptionsMax = 64, kCreateOptionBytesMax = 4096;

struct TableFindRequest {
  std::string table;
  bool cached = false;  // answer from this server's own map, which may be out of date
  CANTLE_FIELDS(table, cached)
};

struct TableFindReply {
  TableUuid uuid{};  // none: the table does not exist
  std::string keyspace{}, replication{};
  CANTLE_FIELDS(uuid, keyspace, replication)
};

// An empty or zero field selects the default of zkctl table create.
struct TableCreateRequest {
  std::string table;
  std::string keyspace{}, replication{};
  uint32_t replicas = 0, buckets = 0;
  std::vector<std::string> options{};  // NAME=VALUE
  uint32_t deadline_ms = 0;
  CANTLE_FIELDS(table, keyspace, replication, replicas, buckets, options, deadline_ms)
};

struct TableDropRequest {
  std::string table;
  TableUuid uuid{};  // from table.find, so that a resend cannot drop a newer table with the same name
  uint32_t deadline_ms = 0;
  CANTLE_FIELDS(table, uuid, deadline_ms)
};

// The checks that need no cluster. They fail with invalid.
base::Status check_request(const TableCreateRequest& request);

}  // namespace cantle::model
