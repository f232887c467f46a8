#include "cmd/respgate/server/pipeline_parts.h"

#include <absl/container/flat_hash_map.h>

#include "lib/common/model/map/hash_slots.h"
#include "lib/redis/keys.h"

namespace cantle::respgate {

namespace {

const std::string* only_key(const Unit& unit) {
  if (unit.exec || unit.steps[0].ready) return nullptr;
  const auto& step = unit.steps[0];
  constexpr unsigned kUsesMore =
      Command::blocking | Command::script | Command::keyspace | Command::pubsub | Command::hidden_keys;
  if ((step.command->flags & kUsesMore) != 0) return nullptr;
  const auto positions = step.command->key_positions(step.args);
  return positions.size() == 1 ? &step.args[positions[0]] : nullptr;
}

}  // namespace

std::vector<PipelinePart> divide_by_slot(const model::Metadata& map, std::span<Unit* const> units) {
  std::vector<PipelinePart> parts;
  absl::flat_hash_map<uint16_t, size_t> by_slot(units.size());
  absl::flat_hash_map<const model::Partition*, size_t> by_partition(units.size());
  for (auto* unit : units) {
    const auto* key = only_key(*unit);
    if (key == nullptr) return {};
    const auto [slot, is_new_slot] = by_slot.try_emplace(model::hash_slot(*key));
    if (is_new_slot) {
      const auto* partition = model::find_by_key(map, stored_key(unit->steps[0].db, *key));
      if (partition == nullptr) return {};
      slot->second = by_partition.try_emplace(partition, parts.size()).first->second;
      if (slot->second == parts.size()) parts.push_back({partition->id});
    }
    parts[slot->second].units.push_back(unit);
  }
  return parts;
}

}  // namespace cantle::respgate
