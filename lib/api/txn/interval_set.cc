#include "lib/api/txn/interval_set.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace cantle::api {

void IntervalSet::add(model::Interval keys) {
  auto& addition = additions_.emplace_back(Addition{std::move(keys)});
  auto& merged = addition.merged;
  if (merged.empty()) return;
  auto at = intervals_.lower_bound({merged.begin, ""});
  if (at != intervals_.begin() && (std::prev(at)->end.empty() || std::prev(at)->end >= merged.begin)) --at;
  while (at != intervals_.end() && (merged.end.empty() || at->begin <= merged.end)) {
    merged.begin = std::min(merged.begin, at->begin);
    if (!merged.end.empty() && (at->end.empty() || at->end > merged.end)) merged.end = at->end;
    addition.replaced.insert(intervals_.extract(at++));
  }
  intervals_.insert(at, merged);
}

void IntervalSet::undo() {
  intervals_.erase(additions_.back().merged);
  intervals_.merge(additions_.back().replaced);
  additions_.pop_back();
}

bool IntervalSet::contains(std::string_view key) const {
  if (intervals_.empty()) return false;
  const auto after = intervals_.lower_bound({std::string(key) + '\0', ""});
  return after != intervals_.begin() && std::prev(after)->contains(key);
}

}  // namespace cantle::api
