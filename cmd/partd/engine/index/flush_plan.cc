#include "cmd/partd/engine/index/flush_plan.h"

#include <algorithm>

#include "lib/store/index/content.h"

namespace cantle::store {
namespace {

// Expiries arrive in a steady trickle, and each would rewrite a page of the tree and a block of a run, with the pages
// above them. So fewer of them justify a run.
uint64_t flush_weight(const Entry& entry) {
  constexpr uint64_t kExpiryWeight = 16;
  return entry.deleted && entry.expires ? kExpiryWeight : 1;
}

uint64_t flush_weight(const Half& half) {
  uint64_t weight = 0;
  for (const auto extent : half.extents()) {
    Half::Walk walk(half, extent);
    for (const Entry* entry = walk.seek(""); entry != nullptr; entry = walk.next()) weight += flush_weight(*entry);
  }
  return weight;
}

}  // namespace

base::Result<std::set<model::ExtentId>> scattered_extents(Source& source, const Half& half) {
  constexpr uint64_t kRecordsMin = 1024, kSpreadFactor = 2, kSpreadBytesMin = 4 * kSampleStep;
  std::set<model::ExtentId> scattered;
  if (half.records() < kRecordsMin && flush_weight(half) < kRecordsMin) return scattered;
  uint64_t records = 0;
  for (const auto extent : half.extents()) {
    Half::Walk walk(half, extent);
    const Entry* first = walk.seek("");
    const Entry* last = first;
    uint64_t count = 0, bytes = 0;
    for (const Entry* entry = first; entry != nullptr; entry = walk.next()) {
      last = entry;
      count += flush_weight(*entry);
      bytes += entry->key_size + entry->value_size;
    }
    if (first == last) continue;
    const Part spread{extent, {std::string(first->key()), std::string(last->key())}};
    TRY_ASSIGN(const bool thin, holds_at_least(source, spread, std::max(kSpreadFactor * bytes, kSpreadBytesMin)));
    if (!thin) continue;
    scattered.insert(extent);
    records += count;
  }
  if (records < kRecordsMin) scattered.clear();
  return scattered;
}

}  // namespace cantle::store
