// Derives how far an earlier run of a restore or undrop got from the markers of its tables. Pure functions.
//
// RestoreMarker::records is kClaimed until the closed table is known to be empty, then counts the records written, and
// is finally filled_token(). No table is opened until all have that token, and markers are removed last. The token
// identifies the set of tables, so any remaining marker proves that the tables without one are complete.
// A count or token also has a 22-bit hash of the table's timeline, because a recovery can lose the records behind it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "lib/common/base/bytes.h"
#include "lib/common/model/ids.h"
#include "lib/common/model/restore_marker.h"
#include "lib/common/model/timeline.h"

namespace cantle::client::fill {

constexpr uint64_t kClaimed = uint64_t{1} << 62, kFilled = uint64_t{1} << 63;
constexpr uint64_t kCountMask = (uint64_t{1} << 40) - 1, kTimelineMask = (kClaimed - 1) & ~kCountMask;

// Timeline 0 sets no bits, as in the markers of release 0.5.
constexpr uint64_t on_timeline(uint64_t records, model::Timeline timeline) {
  if (records == 0 || records == kClaimed) return records;
  return (records & ~kTimelineMask) | ((timeline.value * 0x9e3779b97f4a7c15U) & kTimelineMask);
}

// RestoreMarker::source has a checksum of the command's arguments above that of the data's identity.
constexpr uint64_t marker_source(uint32_t command, uint32_t data) { return uint64_t{command} << 32 | data; }
constexpr uint32_t command_of(const model::RestoreMarker& marker) { return static_cast<uint32_t>(marker.source >> 32); }
constexpr bool same_data(const model::RestoreMarker& a, const model::RestoreMarker& b) {
  return a.time_ms == b.time_ms && static_cast<uint32_t>(a.source) == static_cast<uint32_t>(b.source);
}

enum class Stage : uint8_t {
  missing,
  unmarked,  // usable only if it is empty
  foreign,   // holds part of another copy
  claimed,
  filling,
  filled,  // may be open already, so it must never be written again
  done,
};

struct Observed {
  model::RestoreMarker wanted{};
  model::TableUuid table{};  // none: it does not exist
  std::optional<model::RestoreMarker> marker{};
  model::Timeline timeline{};
  bool closed = false;  // in the map
};

inline bool rolled_back(const Observed& one) {
  return one.marker && one.marker->records != on_timeline(one.marker->records, one.timeline);
}

// How many records a resumed run may skip.
inline uint64_t records_written(const Observed& one) {
  return one.marker && one.marker->records < kClaimed && !rolled_back(one) ? one.marker->records & kCountMask : 0;
}

inline uint64_t filled_token(const std::vector<Observed>& tables) {
  uint64_t sum = 0;
  for (const auto& each : tables) sum += base::hash128(each.table.view()).low;
  return kFilled | (sum & kCountMask);
}

inline Stage stage_of(const Observed& one) {
  if (one.table.none()) return Stage::missing;
  if (!one.marker) return Stage::unmarked;
  if (!same_data(*one.marker, one.wanted)) return Stage::foreign;
  if (one.marker->records >= kFilled) return one.closed && rolled_back(one) ? Stage::filling : Stage::filled;
  return one.marker->records == kClaimed ? Stage::claimed : Stage::filling;
}

inline std::vector<Stage> stages_of(const std::vector<Observed>& tables) {
  const auto token = filled_token(tables);
  const bool all_filled = std::ranges::any_of(tables, [&](const Observed& each) {
    return each.marker && (each.marker->records & ~kTimelineMask) == token && stage_of(each) == Stage::filled;
  });
  std::vector<Stage> stages;
  stages.reserve(tables.size());
  for (const auto& each : tables) stages.push_back(all_filled && !each.marker ? Stage::done : stage_of(each));
  return stages;
}

}  // namespace cantle::client::fill
