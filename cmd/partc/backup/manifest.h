// Manifest: describes one backup and the table it was taken from. cantle-backup(5) specifies the text.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/base/result.h"
#include "lib/model/map/metadata.h"

namespace cantle::backup {

constexpr uint32_t kBackupFormat = 1;
constexpr size_t kManifestBytesMax = size_t{25} << 20;  // fits the most boundaries, all escaped

struct DataSummary {
  uint64_t bytes = 0;
  uint32_t crc = 0;
  friend bool operator==(const DataSummary&, const DataSummary&) = default;
};

struct Manifest {
  uint64_t number = 0, base = 0;  // base 0: a full backup
  std::string id, base_id;
  uint64_t started_ms = 0;
  bool consistent = true;
  uint64_t records = 0;            // in the table
  uint64_t puts = 0, deletes = 0;  // in the data file
  DataSummary data;
  model::Metadata table;                // only the name, UUID, keyspace, replication, replicas and options
  std::vector<std::string> boundaries;  // routing keys between the partitions, ascending
  bool has_ttl = false;                 // some record has an expiry time
  uint64_t instant_ms = 0;              // the records are the table's at this time; 0: each partition has its own
  model::ClusterUuid cluster{};         // none in backups of older releases
  uint64_t timeline = 0;
  bool standby = false;     // the table was fenced, so it may hold part of a transaction
  bool in_archive = false;  // segments refer to this backup
  friend bool operator==(const Manifest&, const Manifest&) = default;
};

// Sets `table` and `boundaries`. Keeps no more boundaries than a new table can have.
void describe_table(const model::Metadata& map, Manifest& manifest);

std::string manifest_text(const Manifest& manifest);
// corrupt: the checksum is wrong. invalid: this version cannot use the manifest.
base::Result<Manifest> parse_manifest(std::string_view text);
// Appends the checksum line.
std::string with_checksum(std::string text);
// Checks and removes that line.
base::Result<std::string_view> without_checksum(std::string_view text);

}  // namespace cantle::backup
