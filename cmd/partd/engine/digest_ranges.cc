#include "cmd/partd/engine/digest_ranges.h"

#include <algorithm>

#include "cmd/partd/engine/index/readers.h"

namespace cantle::store {
namespace {

constexpr size_t kScanBytesMax = size_t{4} << 20;

}  // namespace

std::vector<uint32_t> equal_ranges(Readers& readers, const model::PartitionId& partition,
                                   const std::vector<model::DigestRange>& ranges) {
  std::vector<uint32_t> equal;
  std::string bytes;
  size_t scanned = 0;
  for (uint32_t i = 0; i < ranges.size() && scanned < kScanBytesMax; i++) {
    const auto& range = ranges[i];
    if (range.count == 0 || range.count > kRangeEntries || range.first > range.last ||
        std::max(range.first.size(), range.last.size()) >= model::kKeyMax)
      continue;
    ScanRange scan;
    scan.from = range.first;
    scan.to = range.last + '\0';
    scan.tombstones = true;
    scan.records_max = range.count;
    scan.bytes_max = kScanBytesMax - scanned;
    bytes.clear();
    const auto end = readers.scan(partition, scan, [&](std::string_view key, const Found& found) {
      append_entry(bytes, key, found.version);
      scanned += key.size() + found.value.size();
      return true;
    });
    if (end && base::hash128(bytes) == range.hash) equal.push_back(i);
  }
  return equal;
}

}  // namespace cantle::store
