#include "lib/api/txn/interval_set.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace cantle::api {

void IntervalSet::add(model::Interval keys) {
  if (keys.empty()) return;
  const auto first = std::ranges::partition_point(
      intervals_, [&](const model::Interval& known) { return !known.end.empty() && known.end < keys.begin; });
  auto last = first;
  for (; last != intervals_.end() && (keys.end.empty() || last->begin <= keys.end); ++last) {
    keys.begin = std::min(keys.begin, last->begin);
    if (!keys.end.empty() && (last->end.empty() || last->end > keys.end)) keys.end = last->end;
  }
  intervals_.insert(intervals_.erase(first, last), std::move(keys));
}

bool IntervalSet::contains(std::string_view key) const {
  const auto after =
      std::ranges::partition_point(intervals_, [key](const model::Interval& known) { return known.begin <= key; });
  return after != intervals_.begin() && std::prev(after)->contains(key);
}

IntervalSet IntervalSet::intersect(const model::Interval& keys) const {
  IntervalSet both;
  for (const auto& known : intervals_)
    if (auto shared = known.intersect(keys); !shared.empty()) both.intervals_.push_back(std::move(shared));
  return both;
}

}  // namespace cantle::api
