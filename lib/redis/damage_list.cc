#include "lib/redis/damage_list.h"

#include "lib/common/base/bytes.h"

namespace cantle::respgate {

std::string encode_damage_list(const DamageList& list) {
  std::string record;
  size_t count = 0;
  for (const auto& [key, tree] : list) {
    if (++count > kDamageListMax) break;
    put_sized(record, key);
    base::put_u64_be(record, tree);
  }
  return record;
}

DamageList decode_damage_list(std::string_view record) {
  DamageList list;
  while (list.size() < kDamageListMax) {
    const auto key = take_sized(record);
    if (!key || record.size() < sizeof(TreeId)) break;
    list.emplace(*key, base::get_u64_be(record.data()));
    record.remove_prefix(sizeof(TreeId));
  }
  return list;
}

}  // namespace cantle::respgate
