#include "cmd/respgate/shared/logic/directory.h"

#include <algorithm>

#include "lib/base/bytes.h"
#include "lib/model/map/hash_slots.h"

namespace cantle::respgate {

namespace {
constexpr size_t kNodeNameBytes = 20;
}

std::string SlotMap::node_name(const Gateway& gateway) {
  const auto digest = base::sha256(gateway.host + ':' + std::to_string(gateway.cluster_port));
  return base::to_hex(std::string(digest.begin(), digest.begin() + kNodeNameBytes));
}

bool Directory::has(uint64_t id) const { return std::ranges::count(gateways, id, &Gateway::id) != 0; }

bool Directory::add(const Gateway& gateway) {
  if (std::ranges::count(gateways, gateway) != 0) return true;
  std::erase_if(gateways, [&](const Gateway& other) { return other.id == gateway.id; });
  if (gateways.size() >= kGatewaysMax) return false;
  gateways.push_back(gateway);
  return true;
}

Gateways sentinel_gateways(const Gateways& live) {
  Gateways found;
  for (const auto& gateway : live) {
    const auto same = [&](const Gateway& other) { return other.host == gateway.host && other.port == gateway.port; };
    if (gateway.sentinel && gateway.port != 0 && std::ranges::none_of(found, same)) found.push_back(gateway);
  }
  return found;
}

SlotMap::SlotMap(const Gateways& live, const Gateway& self, const SlotMap& previous, base::Instant now) {
  for (const auto& gateway : live) {
    const auto name = node_name(gateway);
    if (gateway.cluster_port == 0 || std::ranges::count(nodes_, name, &Node::name) != 0) continue;
    const auto known = std::ranges::find(previous.nodes_, name, &Node::name);
    nodes_.push_back({name, gateway.host, gateway.cluster_port, known != previous.nodes_.end() ? known->since : now,
                      name == node_name(self)});
  }
  for (size_t range = 0; range < kRanges; ++range) {
    base::Sha256 best{};
    for (size_t node = 0; node < nodes_.size(); ++node) {
      const auto rank = base::sha256(nodes_[node].name + std::to_string(range));
      if (rank < best) continue;
      best = rank;
      owners_[range] = static_cast<uint16_t>(node);
    }
  }
}

bool SlotMap::owns(std::string_view key) const { return owns_range(model::hash_slot(key) / kRangeSlots); }

bool SlotMap::owns_same_slots(const SlotMap& other) const {
  for (size_t range = 0; range < kRanges; ++range)
    if (owns_range(range) != other.owns_range(range)) return false;
  return true;
}

std::vector<SlotMap::Run> SlotMap::runs() const {
  std::vector<Run> all;
  for (size_t range = 0; range < kRanges && !nodes_.empty(); ++range) {
    const auto* node = &nodes_[owners_[range]];
    if (all.empty() || all.back().node != node) all.push_back({static_cast<uint16_t>(range * kRangeSlots), 0, node});
    all.back().last = static_cast<uint16_t>((range + 1) * kRangeSlots - 1);
  }
  return all;
}

}  // namespace cantle::respgate
