#include "lib/store/index/tombstone_runs.h"

#include <algorithm>
#include <iterator>

namespace cantle::store {

std::shared_ptr<const TombstoneRuns::Ranges> TombstoneRuns::view(model::ExtentId extent) const {
  const auto it = extents_.find(extent);
  return it == extents_.end() ? nullptr : it->second;
}

const TombstoneRuns::Ranges::value_type* TombstoneRuns::find(const Ranges* ranges, std::string_view key) {
  if (ranges == nullptr) return nullptr;
  auto it = ranges->upper_bound(key);
  return it != ranges->begin() && key < (--it)->second ? &*it : nullptr;
}

TombstoneRuns::Ranges& TombstoneRuns::edit(model::ExtentId extent) {
  auto& ranges = extents_[extent];
  if (ranges.use_count() != 1) ranges = std::make_shared<Ranges>(ranges ? *ranges : Ranges());
  return *ranges;
}

void TombstoneRuns::add(const std::vector<TombstoneRun>& runs) {
  for (const auto& run : runs) {
    auto& ranges = edit(run.extent);
    auto keys = run.keys;
    auto it = ranges.upper_bound(keys.begin);
    if (it != ranges.begin() && std::prev(it)->second >= keys.begin) keys.begin = (--it)->first;
    for (; it != ranges.end() && it->first <= keys.end; size_--) {
      keys.end = std::max(keys.end, it->second);
      it = ranges.erase(it);
    }
    ranges.emplace(std::move(keys.begin), std::move(keys.end));
    size_++;
    limit();
  }
}

void TombstoneRuns::end_scan(const std::vector<TombstoneRun>& runs) {
  const auto puts = std::exchange(racing_, std::nullopt);
  if (!puts || runs.empty()) return;
  add(runs);
  for (const auto& [extent, key] : *puts) put(extent, key);
}

void TombstoneRuns::split(model::ExtentId extent, std::string_view key) {
  if (racing_ && racing_->size() < kRacingPutsMax)
    racing_->emplace_back(extent, key);
  else
    racing_.reset();
  const auto known = extents_.find(extent);
  const auto* run = known == extents_.end() ? nullptr : find(known->second.get(), key);
  if (run == nullptr) return;
  const model::Interval old{run->first, run->second};
  auto& ranges = edit(extent);
  size_ -= ranges.erase(old.begin);
  if (old.begin < key) size_ += ranges.emplace(old.begin, key).second ? 1 : 0;
  if (auto next = std::string(key) + '\0'; next < old.end)
    size_ += ranges.emplace(std::move(next), old.end).second ? 1 : 0;
  if (ranges.empty()) extents_.erase(extent);
  limit();
}

void TombstoneRuns::limit() {
  if (size_ <= kRunsMax) return;
  extents_.clear();
  size_ = 0;
}

void TombstoneRuns::clear() {
  extents_.clear();
  size_ = 0;
  racing_.reset();
}

}  // namespace cantle::store
