// The shared records in which partc verify leaves its findings for zkctl status and the gateways.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "lib/redis/page.h"

namespace cantle::respgate {

constexpr std::string_view kDamageListKey = "\xff\xfeRESPndamaged";
// Exists while keys may be damaged that the list does not name.
constexpr std::string_view kUncheckedKey = "\xff\xfeRESPnunchecked";
constexpr size_t kDamageListMax = 1000;  // stored entries

// Stored keys and their trees. An entry applies only while the key has that tree.
using DamageList = std::set<std::pair<std::string, TreeId>>;

std::string encode_damage_list(const DamageList& list);
DamageList decode_damage_list(std::string_view record);  // stops at a malformed entry

}  // namespace cantle::respgate
