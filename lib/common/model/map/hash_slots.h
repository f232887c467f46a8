// The hash function `slots`, which keeps the keys of one Redis Cluster hash tag in one partition.
//
// The top 14 bits of a hash are the key's slot, as Redis Cluster defines it. The others come from the whole key, so
// that a scan cursor can point into a large tag. The hash of a Redis page or owner record is the top half of its tree
// ID.
//
// Invariant: in such a table, every partition boundary is the start of a slot.
#pragma once

#include <cstdint>
#include <string_view>

#include "lib/common/model/key_mapping.h"
#include "lib/common/model/map/buckets.h"

namespace cantle::model {

constexpr std::string_view kSlotsHash = "slots";
constexpr uint32_t kSlotsFormat = 8;
constexpr uint32_t kHashSlots = 16384;
constexpr uint32_t kSlotWidth = kHashValues / kHashSlots;  // in hash values

// The text between the first '{' and the next '}', or the whole key if that is missing or empty.
std::string_view hash_tag(std::string_view key);
uint16_t hash_slot(std::string_view key);
uint32_t slots_hash(std::string_view key);

bool has_slots(const KeyMapping& mapping);
// Whether the partition cannot be split because it covers a single slot.
bool is_single_slot(const Metadata& map, const Partition& partition);

}  // namespace cantle::model
