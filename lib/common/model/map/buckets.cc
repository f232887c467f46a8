#include "lib/common/model/map/buckets.h"

#include <bit>

#include "lib/common/base/bytes.h"
#include "lib/common/base/check.h"

namespace cantle::model {
namespace {

uint32_t hash_at(std::string boundary) {
  boundary.resize(kKeyHashBytes);
  return base::get_u32_be(boundary.data());
}

std::string boundary_at(uint64_t hash) {
  std::string out;
  base::put_u32_be(out, static_cast<uint32_t>(hash));
  return out;
}

}  // namespace

HashRange hash_range(const Interval& interval) {
  return {hash_at(interval.begin), interval.end.empty() ? kHashValues : hash_at(interval.end)};
}

bool is_bucket_boundary(const std::string& routing_key) {
  return routing_key.size() == kKeyHashBytes && hash_at(routing_key) != 0;
}

std::vector<std::string> bucket_boundaries(uint32_t count) {
  CHECK(std::has_single_bit(count));
  std::vector<std::string> out;
  for (uint32_t i = 1; i < count; i++) out.push_back(boundary_at(kHashValues / count * i));
  return out;
}

std::optional<std::string> bucket_split_point(const Interval& interval) {
  const auto range = hash_range(interval);
  if (range.width() < 2) return std::nullopt;
  const uint64_t last = range.end - 1;
  return boundary_at(last & ~(std::bit_floor(range.begin ^ last) - 1));
}

uint64_t bucket_count_at(const std::string& boundary) { return kHashValues >> std::countr_zero(hash_at(boundary)); }

uint64_t bucket_count(const Metadata& map) {
  uint64_t count = kHashValues;
  for (const auto& p : map.partitions)
    if (const auto point = bucket_split_point(p.interval)) count = std::min(count, bucket_count_at(*point) / 2);
  return count;
}

}  // namespace cantle::model
