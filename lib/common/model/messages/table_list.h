// The `tables` method of partd, which has no parameters and lists the tables that the caller may use.
#pragma once

#include <string>
#include <vector>

#include "lib/common/model/fields.h"

namespace cantle::model {

struct ListedTable {
  std::string name;
  std::string replication;  // push or quorum
  std::string keyspace;     // as in zkctl table create
  uint64_t partitions = 0;
  uint64_t ttl_ms = 0;  // the default TTL; 0: none
  CANTLE_FIELDS(name, replication, keyspace, partitions, ttl_ms)
};

struct TablesReply {
  std::vector<ListedTable> tables;  // sorted by name
  CANTLE_FIELDS(tables)
};

}  // namespace cantle::model
