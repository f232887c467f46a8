#include "cmd/respgate/shared/logic/placement.h"

#include <algorithm>
#include <set>

#include "lib/common/model/map/hash_slots.h"
#include "lib/control/route/goals.h"

namespace cantle::respgate {

Placement Placement::of(const model::Metadata& map) {
  Placement placement{.txnseq = map.txnseq};
  if (!model::has_slots(model::key_mapping(map))) return placement;
  std::vector<std::pair<uint16_t, std::string>> leaders;
  std::set<std::string> names;
  for (const auto& partition : map.partitions) {
    const auto voters = model::settled_servers(partition);
    const auto name = voters.empty() ? std::string() : route::preferred_among(map, partition, voters).name;
    if (!leaders.empty() && leaders.back().second == name) continue;
    leaders.emplace_back(static_cast<uint16_t>(model::hash_range(partition.interval).begin / model::kSlotWidth), name);
    names.insert(name);
  }
  auto& servers = placement.servers = {names.begin(), names.end()};
  for (const auto& [slot, name] : leaders)
    placement.runs.push_back({slot, static_cast<uint16_t>(std::ranges::lower_bound(servers, name) - servers.begin())});
  return placement;
}

void Placement::follow(const Placement& other) {
  if (other.txnseq > txnseq && (other.runs != runs || other.servers != servers)) *this = other;
}

}  // namespace cantle::respgate
