#include "cmd/respgate/sweep/logic/sweep_list.h"

#include <algorithm>
#include <utility>

#include "lib/common/model/map/hash_slots.h"
#include "lib/redis/page_records.h"

namespace cantle::respgate {

namespace {

constexpr uint64_t kSliceWidth = model::kHashValues / 256;  // see PageWriter
constexpr std::chrono::seconds kExpiryMargin{5};            // for differences between the clocks
constexpr uint64_t kListedTtlMaxMs = uint64_t{366} * 24 * 3600 * 1000;

model::HashRange range_around(const model::KeyMapping& mapping, std::string_view key, uint64_t width) {
  const auto begin = model::hash_range({mapping.boundary(key), ""}).begin / width * width;
  return {begin, begin + width};
}

}  // namespace

Garbage garbage_of(const model::KeyMapping& mapping, TreeId tree, uint64_t ttl_ms) {
  return {range_around(mapping, owner_key(tree), model::has_slots(mapping) ? 1 : kSliceWidth), ttl_ms != 0 ? tree : 0,
          ttl_ms};
}

Garbage garbage_near(const model::KeyMapping& mapping, std::string_view key) {
  return {range_around(mapping, key, model::has_slots(mapping) ? model::kSlotWidth : kSliceWidth)};
}

void HashRanges::add(model::HashRange range) {
  if (range.width() == 0) return;
  auto next = ends_.upper_bound(range.end);
  while (next != ends_.begin() && std::prev(next)->second >= range.begin) {
    const auto touching = std::prev(next);
    range = {std::min(range.begin, touching->first), std::max(range.end, touching->second)};
    next = ends_.erase(touching);
  }
  ends_.emplace(range.begin, range.end);
}

void HashRanges::add_search(base::WallMs from, base::WallMs until, base::Duration period) {
  const auto period_ms = static_cast<uint64_t>(std::max<int64_t>(1, base::to_ms(period)));
  if (until <= from) return;
  if (until - from >= period_ms) return add({});
  const auto position = [&](base::WallMs time) {
    return static_cast<uint64_t>(static_cast<double>(time % period_ms) / static_cast<double>(period_ms) *
                                 static_cast<double>(model::kHashValues));
  };
  const auto begin = position(from), end = position(until);
  if (begin <= end) return add({begin, end});
  add({begin, model::kHashValues});
  add({0, end});
}

void HashRanges::erase_below(uint64_t hash) {
  while (!ends_.empty() && ends_.begin()->first < hash)
    if (const auto end = ends_.extract(ends_.begin()).mapped(); end > hash) ends_.emplace(hash, end);
}

bool HashRanges::contains(uint64_t hash) const {
  const auto next = ends_.upper_bound(hash);
  return next != ends_.begin() && std::prev(next)->second > hash;
}

void SweepList::add(const Garbage& garbage, base::Instant now) {
  if (garbage.expiring == 0)
    due_.add(due_.all().size() < limit_ ? garbage.range : model::HashRange());
  else if (garbage.ttl_ms > kListedTtlMaxMs)
    expiring_.erase(garbage.expiring);
  else if (expiring_.size() < limit_ || expiring_.contains(garbage.expiring))
    expiring_[garbage.expiring] = {garbage.range, now + std::chrono::milliseconds(garbage.ttl_ms) + kExpiryMargin};
  else
    due_.add({});
}

HashRanges SweepList::take(base::Instant now) {
  for (auto it = expiring_.begin(); it != expiring_.end();) {
    if (it->second.at <= now) due_.add(it->second.range);
    it = it->second.at <= now ? expiring_.erase(it) : std::next(it);
  }
  return std::exchange(due_, {});
}

}  // namespace cantle::respgate
