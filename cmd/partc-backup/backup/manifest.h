// Manifest: describes one backup and the table it was taken from. lib/design/backup.md specifies the text.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/common/base/result.h"
#include "lib/common/model/map/metadata.h"
#include "lib/control/changes/data_file.h"

namespace cantle::backup {

constexpr uint32_t kBackupFormat = 1;  // one data file for each backup; partc reads it, but no longer writes it
constexpr size_t kManifestBytesMax = size_t{25} << 20;  // fits the most boundaries, all escaped
// Format 2 stores key ranges in separate files, which the backups of a chain share.
constexpr uint32_t kRangeBackupFormat = 2;
constexpr size_t kRangeManifestBytesMax = size_t{256} << 20, kRangeFilesMax = 32;

struct RangeFile {
  uint64_t backup = 0, id = 0;  // the number of the backup that wrote it, and a random ID
  DataSummary data{};
  std::string checksum{};  // the storage's, from when the file was last read and found intact; empty: unknown
  friend bool operator==(const RangeFile&, const RangeFile&) = default;
};

// The routing keys from `begin` to the next range.
struct Range {
  std::string begin{};
  uint64_t records = 0;
  std::vector<RangeFile> files{};  // newest first; their entries with other keys do not count
  uint64_t read_ms = 0;            // start of the last backup that wrote or checked all of these files; 0: unknown
  friend bool operator==(const Range&, const Range&) = default;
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
  bool has_ttl = false;                 // of format 1: some record has an expiry time
  uint64_t instant_ms = 0;              // the records are the table's at this time; 0: each partition has its own
  model::ClusterUuid cluster{};         // none in backups of older releases
  uint64_t timeline = 0;
  bool standby = false;     // the table may hold part of a transaction: model::may_be_partial()
  bool in_archive = false;  // segments refer to this backup

  // The rest is for format 2, in which `data` has only the size of the files that this backup has added.
  uint32_t range_mib = 0;                 // 0: format 1
  uint32_t depth = 0;                     // the length of the chain up to this backup
  bool verified = false;                  // all files have been read back, and no Redis key was damaged
  std::vector<Range> ranges{};            // ascending; they cover all keys
  std::string positions{};                // a watch cursor, see RangeBackup; empty: unknown
  std::vector<model::Interval> unread{};  // only while the backup is incomplete
  uint64_t repair_stamp = 0;              // of a quorum table, read before the records; it changes with each repair

  bool has_ranges() const { return range_mib != 0; }
  friend bool operator==(const Manifest&, const Manifest&) = default;
};

uint64_t stored_bytes(const Range& range);
// Empty for the last range.
std::string range_end(const Manifest& manifest, size_t index);
// Sets `records` and `data` from the ranges.
void count_ranges(Manifest& manifest);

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
