#include "lib/common/model/key_mapping.h"

#include <murmurhash.h>
#include <xxhash.h>

#include "lib/common/base/bytes.h"
#include "lib/common/base/compare.h"
#include "lib/common/model/map/buckets.h"
#include "lib/common/model/map/hash_slots.h"
#include "lib/common/model/record.h"
#include "lib/common/model/space/point.h"

namespace cantle::model {
namespace {

static_assert(kKeyMax + kKeyHashBytes <= kRoutingKeyMax);

class RangeMapping : public KeyMapping {
 public:
  bool is_identity() const override { return true; }
  std::string routing_key(std::string_view key) const override { return std::string(key); }
  std::string_view user_key(std::string_view routing_key) const override { return routing_key; }
  Interval scan_interval(const Interval& keys) const override { return keys; }
  std::string boundary(std::string_view key) const override { return std::string(key); }
  std::string describe(const Interval& interval) const override { return to_string(interval); }
};

class SpaceMapping final : public RangeMapping {
 public:
  std::string describe(const Interval& interval) const override {
    return "[" + describe_point_key(interval.begin) + ", " + describe_point_key(interval.end) + ")";
  }
};

class HashMapping final : public KeyMapping {
 public:
  using Function = uint32_t (*)(std::string_view);
  explicit HashMapping(Function hash) : hash_(hash) {}

  bool is_identity() const override { return false; }
  std::string routing_key(std::string_view key) const override {
    auto out = boundary(key);
    out.append(key);
    return out;
  }
  std::string_view user_key(std::string_view routing_key) const override {
    return routing_key.substr(std::min(routing_key.size(), kKeyHashBytes));
  }
  Interval scan_interval(const Interval&) const override { return {}; }
  std::string boundary(std::string_view key) const override {
    std::string out;
    base::put_u32_be(out, hash_(key));
    return out;
  }
  std::string describe(const Interval& interval) const override {
    return "[" + base::to_hex(interval.begin) + ", " + base::to_hex(interval.end) + ")";
  }

 private:
  Function hash_;
};

uint32_t murmur3_of(std::string_view key) {
  uint32_t hash = 0;
  lmmh_x86_32(key.data(), static_cast<unsigned>(key.size()), 0, &hash);
  return hash;
}

uint32_t xxhash_of(std::string_view key) { return XXH32(key.data(), key.size(), 0); }

// No mapping is ever destroyed, because a client's thread may run while its process exits.
const KeyMapping& slots_mapping() {
  static const auto& slots = *new HashMapping(slots_hash);
  return slots;
}

}  // namespace

bool has_slots(const KeyMapping& mapping) { return &mapping == &slots_mapping(); }

const KeyMapping& identity_mapping() {
  static const auto& range = *new RangeMapping();
  return range;
}

const KeyMapping& key_mapping(const Metadata& map) {
  if (map.keyspace == Keyspace::range) return identity_mapping();
  static const auto& space = *new SpaceMapping();
  if (dimensions(map.keyspace) != 0) return space;
  static const auto& murmur3 = *new HashMapping(murmur3_of);
  static const auto& xxhash = *new HashMapping(xxhash_of);
  // This runs for every request. A table has few options, and find() would need a copy of the name.
  for (const auto& [name, value] : map.options) {
    if (!base::equal_bytes(name, kHashOption)) continue;
    if (base::equal_bytes(value, kSlotsHash)) return slots_mapping();
    return base::equal_bytes(value, "xxhash") ? xxhash : murmur3;
  }
  return murmur3;
}

const Partition* find_by_key(const Metadata& map, std::string_view key) {
  const auto& mapping = key_mapping(map);
  return mapping.is_identity() ? map.find(key) : map.find(mapping.routing_key(key));
}

}  // namespace cantle::model
