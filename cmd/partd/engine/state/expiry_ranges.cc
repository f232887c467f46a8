#include "cmd/partd/engine/state/expiry_ranges.h"

#include <algorithm>

#include "lib/store/index/expiry_index.h"

namespace cantle::store {

ExpiryRanges::Change::Change(model::ExtentId id, const ExtentRow& row) : extent(id), indexed(row.expiry_indexed) {
  for (const auto& piece : row.pieces)
    if (const auto due_ms = earliest_expiry(piece); due_ms != kNoExpiry) ranges.push_back({piece.interval, due_ms});
}

void ExpiryRanges::apply(const Change& change) {
  extents_.erase(change.extent);
  unindexed_.erase(change.extent);
  if (change.ranges.empty()) return;
  extents_[change.extent] = change.ranges;
  if (!change.indexed) unindexed_.insert(change.extent);
}

base::WallMs ExpiryRanges::next_due(const Part& part) const {
  auto due_ms = kNoExpiry;
  if (const auto found = extents_.find(part.extent); found != extents_.end())
    for (const auto& range : found->second)
      if (range.due_ms < due_ms && !range.keys.intersect(part.interval).empty()) due_ms = range.due_ms;
  return due_ms;
}

base::WallMs ExpiryRanges::next_due(model::ExtentId extent, std::string_view key) const {
  const auto found = extents_.find(extent);
  if (found == extents_.end()) return kNoExpiry;
  const auto range = std::ranges::partition_point(
      found->second, [key](const Change::Range& r) { return !r.keys.end.empty() && r.keys.end <= key; });
  return range != found->second.end() && range->keys.contains(key) ? range->due_ms : kNoExpiry;
}

}  // namespace cantle::store
