#include "lib/common/model/map/hash_slots.h"

#include <murmurhash.h>

#include <boost/crc.hpp>

#include "lib/common/base/bytes.h"
#include "lib/common/model/map/redis_format.h"

namespace cantle::model {

std::string_view hash_tag(std::string_view key) {
  const auto open = key.find('{');
  const auto close = open == std::string_view::npos ? open : key.find('}', open);
  return close == std::string_view::npos || close == open + 1 ? key : key.substr(open + 1, close - open - 1);
}

uint16_t hash_slot(std::string_view key) {
  const auto tag = hash_tag(key);
  boost::crc_xmodem_t crc;
  crc.process_bytes(tag.data(), tag.size());
  return static_cast<uint16_t>(crc.checksum() % kHashSlots);
}

uint32_t slots_hash(std::string_view key) {
  static_assert(kRedisPagePrefix.size() == kRedisOwnerPrefix.size());
  if (key.size() >= kRedisPagePrefix.size() + kKeyHashBytes && is_redis_tree_key(key))
    return base::get_u32_be(key.data() + kRedisPagePrefix.size());
  uint32_t hash = 0;
  lmmh_x86_32(key.data(), static_cast<unsigned>(key.size()), 0, &hash);
  return (hash_slot(key) * kSlotWidth) + (hash % kSlotWidth);
}

bool is_single_slot(const Metadata& map, const Partition& partition) {
  return has_slots(key_mapping(map)) && hash_range(partition.interval).width() <= kSlotWidth;
}

}  // namespace cantle::model
