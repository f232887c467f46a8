#include "lib/control/changes/logic/positions.h"

#include <algorithm>

namespace cantle::proto::marks {
namespace {

auto range_of(const watch::Cursor& cursor, std::string_view key) {
  return std::partition_point(cursor.positions.begin(), cursor.positions.end(),
                              [&](const auto& p) { return !p.keys.end.empty() && p.keys.end <= key; });
}

}  // namespace

watch::Cursor cursor_at(const model::Mark& mark, const model::TableUuid& table) {
  watch::Cursor cursor{table, "", {}};
  for (const auto& range : mark.ranges) {
    if (range.table != table) continue;
    cursor.timeline = range.timeline;
    cursor.positions.push_back({range.keys, range.end.lsn, range.end.epoch, {}, {}, range.end.crc});
  }
  return cursor;
}

bool includes(const watch::Cursor& mark, std::string_view key, const model::Version& version) {
  const auto range = range_of(mark, key);
  return range != mark.positions.end() && model::quorum_lsn(version) <= range->lsn;
}

bool has_reached(const watch::Cursor& position, const watch::Cursor& mark) {
  for (const auto& at : position.positions)
    for (auto range = range_of(mark, at.keys.begin);
         range != mark.positions.end() && !range->keys.intersect(at.keys).empty(); ++range)
      if (at.lsn < range->lsn) return false;
  return true;
}

}  // namespace cantle::proto::marks
