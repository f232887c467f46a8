#include "cmd/partc-backup/backup/logic/changed_keys.h"

#include <algorithm>

namespace cantle::backup {
namespace {

bool ends_before(const model::Interval& keys, const std::string& key) { return !keys.end.empty() && keys.end <= key; }

bool had_position(const proto::watch::Cursor& before, const model::WatchPosition& now) {
  const auto& all = before.positions;
  auto earlier = std::partition_point(all.begin(), all.end(),
                                      [&](const auto& position) { return ends_before(position.keys, now.keys.begin); });
  if (!now.crc || earlier == all.end() || earlier->keys.begin > now.keys.begin) return false;
  for (; earlier != all.end(); ++earlier) {
    if (earlier->lsn != now.lsn || earlier->epoch != now.epoch || earlier->crc != now.crc) return false;
    if (earlier->keys.end.empty() || ends_before(now.keys, earlier->keys.end)) return true;
  }
  return false;
}

}  // namespace

KeyIntervals changed_keys(const proto::watch::Cursor& before, const proto::watch::Cursor& now) {
  if (before.table != now.table || before.timeline != now.timeline) return {model::Interval{}};
  KeyIntervals changed;
  for (const auto& position : now.positions)
    if (!had_position(before, position)) changed.push_back(position.keys);
  return unite(std::move(changed), {});
}

KeyIntervals whole_partitions(const KeyIntervals& keys, const proto::watch::Cursor& now) {
  KeyIntervals whole;
  for (const auto& position : now.positions)
    if (overlaps(keys, position.keys)) whole.push_back(position.keys);
  return whole;
}

KeyIntervals unite(KeyIntervals a, const KeyIntervals& b) {
  a.insert(a.end(), b.begin(), b.end());
  std::sort(a.begin(), a.end());
  KeyIntervals united;
  for (auto& next : a) {
    if (united.empty() || (!united.back().end.empty() && united.back().end < next.begin))
      united.push_back(std::move(next));
    else if (!united.back().contains(next))
      united.back().end = std::move(next.end);
  }
  return united;
}

KeyIntervals subtract(const KeyIntervals& a, const KeyIntervals& b) {
  KeyIntervals rest;
  for (auto keys : a) {
    auto hole =
        std::partition_point(b.begin(), b.end(), [&](const auto& other) { return ends_before(other, keys.begin); });
    for (; hole != b.end() && !ends_before(keys, hole->begin); ++hole) {
      if (keys.begin < hole->begin) rest.push_back({keys.begin, hole->begin});
      keys.begin = hole->end;
      if (hole->end.empty()) return rest;
    }
    if (!keys.empty()) rest.push_back(std::move(keys));
  }
  return rest;
}

KeyIntervals keys_from(const KeyIntervals& keys, const std::string& begin) {
  KeyIntervals rest;
  for (const auto& interval : keys)
    if (!ends_before(interval, begin)) rest.push_back(interval.intersect({begin, ""}));
  return rest;
}

bool overlaps(const KeyIntervals& keys, const model::Interval& other) {
  const auto first = std::partition_point(keys.begin(), keys.end(),
                                          [&](const auto& interval) { return ends_before(interval, other.begin); });
  return first != keys.end() && !ends_before(other, first->begin);
}

}  // namespace cantle::backup
