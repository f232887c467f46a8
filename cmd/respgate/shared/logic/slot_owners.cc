#include "cmd/respgate/shared/logic/slot_owners.h"

#include <algorithm>
#include <map>
#include <optional>

#include "lib/common/base/bytes.h"
#include "lib/common/model/map/hash_slots.h"

namespace cantle::respgate {

namespace {

constexpr size_t kSlotRanges = model::kHashSlots / kRangeSlots;
// Multiples of the golden ratio spread any run of ranges evenly.
constexpr size_t kFractionScale = 65536, kGoldenFraction = 40503;

// The gateways that have one server. It is number `index` of the `count` servers that they share.
struct ServerShare {
  std::vector<uint16_t> gateways{};  // by address
  size_t index = 0, count = 1;

  uint16_t owner(size_t range) const {
    const size_t position = (index * kFractionScale) + (range * kGoldenFraction % kFractionScale);
    return gateways[position * gateways.size() / (count * kFractionScale)];
  }
};

class OwnerFinder {
 public:
  OwnerFinder(std::span<const Member* const> gateways, const Placement& placement)
      : gateways_(gateways), shares_(placement.servers.size()), leaders_(gateways.size()) {
    std::map<std::pair<std::string, uint16_t>, uint16_t> by_address;
    for (size_t i = 0; i < gateways.size(); ++i)
      by_address.emplace(std::pair(gateways[i]->host, gateways[i]->cluster_port), static_cast<uint16_t>(i));
    for (const auto& [address, gateway] : by_address)
      for (size_t server = 0; server < shares_.size(); ++server) {
        if (std::ranges::count(gateways[gateway]->servers, placement.servers[server]) == 0) continue;
        shares_[server].gateways.push_back(gateway);
        leaders_[gateway].push_back(server);
      }
    for (size_t server = 0; server < shares_.size(); ++server) divide_evenly(server);
  }

  uint16_t owner(size_t server, size_t range) {
    if (server < shares_.size() && !shares_[server].gateways.empty()) return shares_[server].owner(range);
    auto& known = hashed_.at(range);
    return known ? *known : known.emplace(highest_rank(range));
  }

 private:
  void divide_evenly(size_t server) {
    auto& share = shares_[server];
    if (share.gateways.empty()) return;
    const auto& group = leaders_[share.gateways[0]];
    if (std::ranges::any_of(share.gateways, [&](uint16_t other) { return leaders_[other] != group; })) return;
    share.index = static_cast<size_t>(std::ranges::find(group, server) - group.begin());
    share.count = group.size();
  }

  uint16_t highest_rank(size_t range) const {
    std::pair<bool, base::Sha256> best{};
    size_t winner = 0;
    for (size_t i = 0; i < gateways_.size(); ++i) {
      const std::pair rank(leaders_[i].empty(), base::sha256(gateways_[i]->node_name() + std::to_string(range)));
      if (rank < best) continue;
      best = rank;
      winner = i;
    }
    return static_cast<uint16_t>(winner);
  }

  std::span<const Member* const> gateways_;
  std::vector<ServerShare> shares_;           // by server
  std::vector<std::vector<size_t>> leaders_;  // by gateway: those of its servers that have slots
  std::array<std::optional<uint16_t>, kSlotRanges> hashed_{};
};

}  // namespace

std::vector<uint16_t> slot_owners(std::span<const Member* const> gateways, const Placement& placement) {
  OwnerFinder finder(gateways, placement);
  std::vector<uint16_t> owners(model::kHashSlots);
  auto next = placement.runs.begin();
  for (size_t slot = 0, server = SIZE_MAX; slot < owners.size(); ++slot) {
    for (; next != placement.runs.end() && next->first_slot <= slot; ++next) server = next->server;
    owners[slot] = finder.owner(server, slot / kRangeSlots);
  }
  return owners;
}

}  // namespace cantle::respgate
