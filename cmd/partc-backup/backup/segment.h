// A segment is one file that describes an instant of some tables and holds their changes since the previous segment.
// See lib/design/backup.md.
#pragma once

#include <map>

#include "lib/common/model/fields.h"
#include "lib/control/changes/data_file.h"

namespace cantle::backup {

constexpr uint32_t kSegmentFormat = 1;
constexpr std::string_view kSegmentSuffix = ".segment";

// The table's state is its base with the changes in segments `since` to this one.
struct SegmentTable {
  static constexpr size_t kListMax = 4096;
  std::string name{};
  model::TableUuid uuid{};
  std::map<std::string, std::string> options{};
  uint64_t backup = 0;    // archive: the base's number
  std::string base_id{};  // archive: the base's ID; mirror: the UUID of the standby table
  uint64_t since = 0;
  bool continues = false;  // its changes begin where those of the previous segment end
  std::string cursor{};    // a watch cursor after its changes
  uint64_t bytes = 0;      // the changes are a data file of this size
  uint32_t crc = 0;
  uint64_t timeline = 0;
  bool standby = false;     // it may hold part of a transaction: model::may_be_partial()
  std::string stopped{};    // mirror: why the table no longer advances
  uint64_t stopped_ms = 0;  // mirror: its last instant in that case
  CANTLE_FIELDS(name, uuid, options, backup, base_id, since, continues, cursor, bytes, crc, timeline, standby, stopped,
                stopped_ms)
  friend bool operator==(const SegmentTable&, const SegmentTable&) = default;
};

struct Segment {
  uint32_t format = kSegmentFormat;
  uint64_t number = 0, id = 0, previous_id = 0, time_ms = 0;
  std::vector<SegmentTable> tables{};
  model::ClusterUuid cluster{};                  // none in segments of older releases
  std::map<std::string, std::string> omitted{};  // tables that existed but are not included, with the reason
  uint64_t interval_ms = 0;                      // archive: when the next instant was due; 0: unknown
  uint64_t run_start = 0;  // archive: no table, base or coverage changed since this segment; 0: unknown
  CANTLE_FIELDS(format, number, id, previous_id, time_ms, tables, cluster, omitted, interval_ms, run_start)
  friend bool operator==(const Segment&, const Segment&) = default;

  const SegmentTable* find(std::string_view name) const;
};

// The bytes that follow the changes.
std::string segment_trailer(const Segment& segment);

class SegmentReader {
 public:
  // corrupt: the trailer is damaged. invalid: this version cannot use it.
  static base::Result<SegmentReader> open(std::string name, DataReader::ReadAt read, uint64_t size);

  const Segment& segment() const { return segment_; }
  // Includes deletes. `table` is an element of segment().tables.
  base::Status for_each_change(const SegmentTable& table, const RecordSink& sink) const;

 private:
  std::string name_;
  DataReader::ReadAt read_;
  Segment segment_;
};

}  // namespace cantle::backup
