// The stored format of index checksums: the prefix of each row, and the header that says which rows have one.
//
// Rows carry no "has a checksum" flag, because a flipped flag would turn the check off.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lib/common/model/fields.h"
#include "lib/store/index/index.h"

namespace cantle::store {

constexpr size_t kRowChecksumBytes = 8;
// In Db::meta. The header takes the key of the state row, where builds without checksums look for the format.
constexpr std::string_view kIndexHeaderKey = "state", kMovedStateKey = "state2";

// Replaces `out` with the checksums followed by `value`.
void checksum_row(Db db, std::string_view key, std::string_view value, std::string& out);
bool key_intact(Db db, const KeyValue& stored);
bool value_intact(const KeyValue& stored);  // requires key_intact()

// Pieces fill whole pages and are covered by the hash in their record. Meta rows have their own checksum.
constexpr bool takes_checksums(Db db) { return db != Db::pieces && db < Db::meta; }

struct IndexHeader {
  static constexpr uint32_t kChecksummed = 2, kWithRuns = 3, kWithCompression = 4;

  uint32_t format = 1;
  // Rows before this position have checksums, and so do all rows of Db::partitions.
  uint32_t next_db = 0;
  std::string next_key;
  std::vector<model::Interval> quarantined;  // keys of Db::records
  CANTLE_FIELDS(format, next_db, next_key, quarantined)

  bool enabled() const { return format >= kChecksummed; }
  bool complete() const { return next_db >= static_cast<uint32_t>(Db::meta); }
  bool checks(Db db) const { return enabled() && takes_checksums(db); }
  bool covers(Db db, std::string_view key) const {
    const auto n = static_cast<uint32_t>(db);
    return n < next_db || db == Db::partitions || (n == next_db && key < next_key);
  }
};

std::string encode_index_header(const IndexHeader& header);
// The state row of a format 1 index decodes as a default header.
base::Result<IndexHeader> decode_index_header(std::string_view bytes);

// Both keep `ranges` sorted and disjoint.
void add_range(std::vector<model::Interval>& ranges, const model::Interval& range);
void remove_range(std::vector<model::Interval>& ranges, const model::Interval& range);

}  // namespace cantle::store
