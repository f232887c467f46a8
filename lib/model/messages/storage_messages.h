// Messages of the storage.* methods of a partition server; see cantle-protocol(7).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/model/fields.h"
#include "lib/model/ids.h"

namespace cantle::model {

// The replicas of one table on one server, as of the last memtable flush.
struct TableUsage {
  TableUuid table;
  uint64_t replicas = 0, records = 0, tombstones = 0;
  uint64_t bytes = 0;       // of keys and values
  bool exact = true;        // false: too low, because a replica is still being counted
  uint64_t expires_ms = 0;  // in the trash: Unix time at which the last replica expires
  CANTLE_FIELDS(table, replicas, records, tombstones, bytes, exact, expires_ms)
};

struct TrashFiles {
  std::string kind;  // "log": truncated or damaged journal blocks; "index": a discarded index
  std::string path;
  uint64_t files = 0, bytes = 0;
  CANTLE_FIELDS(kind, path, files, bytes)
};

struct StorageUsage {
  std::vector<TableUsage> tables, trash;
  std::vector<TrashFiles> files;
  uint64_t index_disk_bytes = 0;
  bool checksummed = false;
  bool freeing = false, compacting = false;
  std::string compact_error;  // of the last compaction
  uint32_t format = 0;        // of the data directory
  CANTLE_FIELDS(tables, trash, files, index_disk_bytes, checksummed, freeing, compacting, compact_error, format)
};

struct PurgeRequest {
  TableUuid table;  // none: everything, files included
  bool accept_loss = false;
  CANTLE_FIELDS(table, accept_loss)
};

}  // namespace cantle::model
