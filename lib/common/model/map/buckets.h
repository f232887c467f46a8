// Buckets: the partitions of a hash table, seen as ranges of 32-bit hash values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "lib/common/model/map/metadata.h"

namespace cantle::model {

constexpr size_t kKeyHashBytes = 4;
constexpr uint64_t kHashValues = uint64_t{1} << 32;

struct HashRange {
  uint64_t begin = 0, end = kHashValues;
  uint64_t width() const { return end - begin; }
};
HashRange hash_range(const Interval& interval);
bool is_bucket_boundary(const std::string& routing_key);

// The boundaries between `count` equal buckets, ascending. `count` is a power of two.
std::vector<std::string> bucket_boundaries(uint32_t count);

// Where a bucket is split: the boundary inside it that belongs to the smallest bucket count, which is the midpoint
// unless the bucket came from an uneven split or merge. Empty if it covers a single hash value.
std::optional<std::string> bucket_split_point(const Interval& interval);

// The smallest bucket count that has this boundary: 2 for 0x80000000, 4 for 0x40000000 and 0xc0000000.
uint64_t bucket_count_at(const std::string& boundary);

// The largest bucket count whose boundaries all exist in the map.
uint64_t bucket_count(const Metadata& map);

}  // namespace cantle::model
