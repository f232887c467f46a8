// Messages of the storage.* methods of a partition server; see design/interface.md.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/model/fields.h"
#include "lib/common/model/ids.h"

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

struct SpaceReport {
  uint64_t journal_bytes = 0;  // of all segment files, including spare ones
  // Why the oldest segment is kept: "checkpoint", "snapshot", "uncommitted", "scan" or "retention". Empty if it is
  // the only one.
  std::string journal_hold;
  uint64_t retention_bytes = 0, retention_ms = 0;
  uint64_t free_page_bytes = 0;        // that compaction can return to the file system
  std::vector<uint64_t> long_readers;  // PIDs that hold an old index snapshot; 0 is the server itself
  bool clock_confirmed = true;
  CANTLE_FIELDS(journal_bytes, journal_hold, retention_bytes, retention_ms, free_page_bytes, long_readers,
                clock_confirmed)
};

struct StorageUsage {
  std::vector<TableUsage> tables, trash;
  std::vector<TrashFiles> files;
  uint64_t index_disk_bytes = 0;
  bool checksummed = false;
  bool freeing = false, compacting = false;
  std::string compact_error;  // of the last compaction
  uint32_t format = 0;        // of the data directory
  std::optional<SpaceReport> space{};
  CANTLE_FIELDS(tables, trash, files, index_disk_bytes, checksummed, freeing, compacting, compact_error, format, space)
};

// The free pages of an index file that still occupy the disk. The holes in the file are all free pages.
inline uint64_t allocated_free_bytes(uint64_t file_bytes, uint64_t allocated_bytes, uint64_t free_bytes) {
  const uint64_t holes = file_bytes - std::min(file_bytes, allocated_bytes);
  return free_bytes - std::min(free_bytes, holes);
}

struct PurgeRequest {
  TableUuid table;  // none: everything, files included
  bool accept_loss = false;
  CANTLE_FIELDS(table, accept_loss)
};

}  // namespace cantle::model
